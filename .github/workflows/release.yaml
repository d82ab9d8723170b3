# Turns a tag vX.Y.Z into a release: see RELEASE.md. The steps that need no registry are in .ci/release, where a test runs them
# (e2e/tests/chart/assets.rs). Actions are pinned by commit, because a job that may sign must not run a tag that can move.
name: release
on:
  push:
    tags: ["v*.*.*"]
permissions:
  contents: read
concurrency:
  group: release-${{ github.ref }}
env:
  # `.ci/release` derives the image's name and every link from this.
  REPOSITORY: ${{ github.repository }}
  RUSTUP_TOOLCHAIN: "1.95"
jobs:
  version:
    # The tag, the crates, the chart and the changelog name the same version, which has no release yet, and the chart can be signed.
    runs-on: ubuntu-24.04
    environment: release
    outputs:
      version: ${{ steps.version.outputs.version }}
      image: ${{ steps.version.outputs.image }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - id: version
        run: |
          [ "$HAS_KEY" = true ] || { echo "::error::the secret CHART_SIGNING_KEY is missing: see RELEASE.md"; exit 1; }
          version=$(.ci/release version "$GITHUB_REF_NAME")
          # A tag that was moved must not replace a published image or chart.
          if gh release view "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" >/dev/null 2>&1; then
            echo "::error::$GITHUB_REF_NAME is released already: publish the next patch version"
            exit 1
          fi
          image=$(.ci/release image)
          printf 'version=%s\nimage=%s\n' "$version" "$image" >> "$GITHUB_OUTPUT"
        env:
          GH_TOKEN: ${{ github.token }}
          HAS_KEY: ${{ secrets.CHART_SIGNING_KEY != '' }}
  suite:
    needs: [version]
    uses: ./.github/workflows/suite.yaml
  gates:
    needs: [suite]
    # The workflow ci has passed for this very commit, on main. A pull request from a fork's main does not count: it brings its own gates.
    runs-on: ubuntu-24.04
    permissions:
      actions: read
    steps:
      - run: |
          passed=$(gh run list --repo "$GITHUB_REPOSITORY" --workflow ci.yaml --branch main --commit "$GITHUB_SHA" \
            --event push --status success --json databaseId --jq length)
          [ "$passed" -gt 0 ] || { echo "::error::ci.yaml has not passed for $GITHUB_SHA on main; wait for it, then run this again"; exit 1; }
        env:
          GH_TOKEN: ${{ github.token }}
  image:
    needs: [version, gates]
    strategy:
      matrix:
        include:
          - {runner: ubuntu-24.04, platform: linux/amd64, name: amd64}
          - {runner: ubuntu-24.04-arm, platform: linux/arm64, name: arm64}
    # Each platform is built on a machine of its own kind.
    runs-on: ${{ matrix.runner }}
    permissions:
      contents: read
      packages: write
    env:
      IMAGE: ${{ needs.version.outputs.image }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: docker/setup-buildx-action@37fe631027851001ddb9b187196cc803df7f5f0e # v4.3.0
      - uses: docker/login-action@4907a6ddec9925e35a0a9e82d7399ccc52663121 # v4.1.0
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ secrets.GITHUB_TOKEN }}
      - id: meta
        uses: docker/metadata-action@dc802804100637a589fabce1cb79ff13a1411302 # v6.2.0
        with:
          images: ${{ env.IMAGE }}
      - id: build
        uses: docker/build-push-action@53b7df96c91f9c12dcc8a07bcb9ccacbed38856a # v7.3.0
        with:
          context: .
          platforms: ${{ matrix.platform }}
          labels: ${{ steps.meta.outputs.labels }}
          sbom: true
          provenance: mode=max
          outputs: type=image,name=${{ env.IMAGE }},push-by-digest=true,name-canonical=true,push=true
      - name: The digest, and the image's binary for the Linux archive
        run: |
          mkdir -p digests "binaries/linux-$ARCH"
          touch "digests/${DIGEST#sha256:}"
          container=$(docker create "$IMAGE@$DIGEST")
          docker cp "$container:/usr/local/bin/routewright" "binaries/linux-$ARCH/routewright"
          "binaries/linux-$ARCH/routewright" version
        env:
          ARCH: ${{ matrix.name }}
          DIGEST: ${{ steps.build.outputs.digest }}
      - uses: actions/upload-artifact@043fb46d1a93c77aae656e7c1c64a875d1fc6a0a # v7.0.1
        with:
          name: digest-${{ matrix.name }}
          path: digests/*
          retention-days: 1
      - uses: actions/upload-artifact@043fb46d1a93c77aae656e7c1c64a875d1fc6a0a # v7.0.1
        with:
          name: binary-linux-${{ matrix.name }}
          path: binaries
          retention-days: 1
  macos:
    needs: [version, gates]
    strategy:
      matrix:
        include:
          - {runner: macos-15-intel, name: amd64}
          - {runner: macos-15, name: arm64}
    runs-on: ${{ matrix.runner }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: |
          rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
          cargo build --locked --release -p routewright --bin routewright
          target/release/routewright version
          mkdir -p "binaries/darwin-$ARCH"
          cp target/release/routewright "binaries/darwin-$ARCH/"
        env:
          ARCH: ${{ matrix.name }}
      - uses: actions/upload-artifact@043fb46d1a93c77aae656e7c1c64a875d1fc6a0a # v7.0.1
        with:
          name: binary-darwin-${{ matrix.name }}
          path: binaries
          retention-days: 1
  publish:
    needs: [version, image, macos]
    runs-on: ubuntu-24.04
    # Holds the chart's key, which a workflow on a branch must not be able to read.
    environment: release
    permissions:
      contents: write
      packages: write
      # For keyless signatures.
      id-token: write
    env:
      VERSION: ${{ needs.version.outputs.version }}
      IMAGE: ${{ needs.version.outputs.image }}
      DIST: dist
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          pattern: digest-*
          path: digests
          merge-multiple: true
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          pattern: binary-*
          path: binaries
          merge-multiple: true
      - uses: docker/setup-buildx-action@37fe631027851001ddb9b187196cc803df7f5f0e # v4.3.0
      - uses: docker/login-action@4907a6ddec9925e35a0a9e82d7399ccc52663121 # v4.1.0
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ secrets.GITHUB_TOKEN }}
      - uses: sigstore/cosign-installer@7e8b541eb2e61bf99390e1afd4be13a184e9ebc5 # v3.10.1
      - id: syft
        uses: anchore/sbom-action/download-syft@e22c389904149dbc22b58101806040fa8d37a610 # v0.24.0
      - uses: azure/setup-helm@9bc31f4ebc9c6b171d7bfbaa5d006ae7abdb4310 # v5.0.1
        with:
          version: v4.2.4
      - name: One name for both platforms
        id: index
        run: |
          mapfile -t images < <(find digests -type f -printf "$IMAGE@sha256:%f\n")
          docker buildx imagetools create -t "$IMAGE:$VERSION" "${images[@]}"
          digest=$(docker buildx imagetools inspect "$IMAGE:$VERSION" --format '{{json .Manifest}}' | jq -r .digest)
          echo "digest=$digest" >> "$GITHUB_OUTPUT"
      - name: SBOMs and signature of the image
        run: |
          mkdir -p "$DIST"
          "$SYFT" scan "registry:$IMAGE@$DIGEST" -o "spdx-json=$DIST/image.spdx.json"
          # A scan of the image does not see the crates inside the binary.
          "$SYFT" scan file:Cargo.lock --source-name routewright --source-version "$VERSION" -o "spdx-json=$DIST/crates.spdx.json"
          cosign sign --yes --recursive "$IMAGE@$DIGEST"
          cosign attest --yes --type spdxjson --predicate "$DIST/image.spdx.json" "$IMAGE@$DIGEST"
          cosign attest --yes --type spdxjson --predicate "$DIST/crates.spdx.json" "$IMAGE@$DIGEST"
        env:
          DIGEST: ${{ steps.index.outputs.digest }}
          SYFT: ${{ steps.syft.outputs.cmd }}
      - name: Archives, chart, manifests and checksums
        run: .ci/release assemble binaries
        env:
          IMAGE_DIGEST: ${{ steps.index.outputs.digest }}
          CHART_SIGNING_KEY: ${{ secrets.CHART_SIGNING_KEY }}
      - name: Push and sign the chart
        run: |
          set -o pipefail
          charts=${IMAGE%/*}/charts
          helm push "$DIST/routewright-$VERSION.tgz" "oci://$charts" 2>&1 | tee push.log
          digest=$(awk '/^Digest:/ {print $2}' push.log)
          cosign sign --yes "$charts/routewright@$digest"
      - name: Sign the checksums, and publish
        run: |
          cosign sign-blob --yes --bundle "$DIST/checksums.txt.bundle" "$DIST/checksums.txt"
          .ci/release notes > notes.md
          case $VERSION in *-*) prerelease=true ;; *) prerelease=false ;; esac
          gh release create "$GITHUB_REF_NAME" --verify-tag --prerelease="$prerelease" --notes-file notes.md "$DIST"/*
        env:
          GH_TOKEN: ${{ github.token }}
