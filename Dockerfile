# The operator's image. The build needs BuildKit, which comes with Docker's plugin buildx. For several platforms, build on
# each of them: .github/workflows/release.yaml does.
#
#   docker build -t routewright .
#   docker build -t routewright --build-arg BUILD_IMAGE=MIRROR/rust --build-arg BASE_IMAGE=MIRROR/cc .
ARG BUILD_IMAGE=default-build
ARG BASE_IMAGE=default-base

# The defaults are pinned by the digest of their multi-platform index. Dependabot updates only FROM lines.
FROM rust:1.95-bookworm@sha256:6258907abe69656e41cd992e0b705cdcfabcbbe3db374f92ed2d47121282d4a1 AS default-build
# glibc, certification authorities, /tmp and the user nonroot; no shell and no package manager.
FROM gcr.io/distroless/cc-debian12:nonroot@sha256:9dac0a79194e45a7da0158a9c6da57b217585af0786db3845d1f0ec1a0dd182f AS default-base

FROM ${BUILD_IMAGE} AS build
ARG TARGETPLATFORM
WORKDIR /src
COPY . .
RUN --mount=type=cache,target=/usr/local/cargo/registry --mount=type=cache,target=/src/target,id=target-${TARGETPLATFORM} \
    cargo build --locked --release -p routewright --bin routewright \
    && install -D -m 0755 target/release/routewright /out/routewright

FROM ${BASE_IMAGE}
COPY --from=build /out/routewright /usr/local/bin/routewright
USER 65532:65532
WORKDIR /
EXPOSE 8080 8081
ENTRYPOINT ["/usr/local/bin/routewright"]
