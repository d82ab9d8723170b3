# The operator's image. The build needs BuildKit, which comes with Docker's plugin buildx. For several platforms, build on
# each of them: .github/workflows/release.yaml does.
#
#   docker build -t routewright .
#   docker build -t routewright --build-arg BUILD_IMAGE=MIRROR/rust --build-arg BASE_IMAGE=MIRROR/cc .
ARG BUILD_IMAGE=default-build
ARG BASE_IMAGE=default-base

# The defaults are pinned by the digest of their multi-platform index. Dependabot updates only FROM lines.
# The builder keeps an older Debian than the base, because its glibc is the oldest that the released archives run on.
FROM rust:1.95-bookworm@sha256:6258907abe69656e41cd992e0b705cdcfabcbbe3db374f92ed2d47121282d4a1 AS default-build
# glibc, certification authorities, /tmp and the user nonroot; no shell and no package manager.
FROM gcr.io/distroless/cc-debian13:nonroot@sha256:83b9b50586253821cf63ffcec87d3d94265a093ad30da232039af962dd8f4edf AS default-base

FROM ${BUILD_IMAGE} AS build
ARG TARGETPLATFORM
# `trial` compiles without optimisation, for the quick starts.
ARG PROFILE=release
WORKDIR /src
COPY . .
RUN --mount=type=cache,target=/usr/local/cargo/registry --mount=type=cache,target=/src/target,id=target-${TARGETPLATFORM} \
    cargo build --locked --profile "$PROFILE" -p routewright --bin routewright \
    && install -D -m 0755 "target/$PROFILE/routewright" /out/routewright

FROM ${BASE_IMAGE}
COPY --from=build /out/routewright /usr/local/bin/routewright
USER 65532:65532
WORKDIR /
EXPOSE 8080 8081
ENTRYPOINT ["/usr/local/bin/routewright"]
