# The full suite, one job for each part: docs/src/testing.md. The release workflow needs all of them.
name: suite
on:
  schedule:
    - cron: "17 3 * * 3"
  workflow_dispatch:
  workflow_call:
permissions:
  contents: read
env:
  RUSTUP_TOOLCHAIN: "1.95"
jobs:
  part:
    strategy:
      fail-fast: false
      matrix:
        part: [quick, unit, fake-api, local, render, histories, mistakes, smoke, sim, packages, git-url, storage, websites, install, neighbours, guides, gateways, outages, api-server, real-tyk]
        # The default of managed data planes.
        tyk: [v5.14.0]
        # Tyk's long-term line and its newest release. Neither has run yet, so they hold up no release: drop `untried` after a pass.
        include:
          # Managed data planes need 5.14.
          - {part: real-tyk, tyk: v5.13.5, untried: true, tests: "tyk_extensions:: tyk::on:: tyk::off:: tyk::extended::"}
          - {part: real-tyk, tyk: v5.16.0, untried: true}
    continue-on-error: ${{ matrix.untried == true }}
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    env:
      E2E_ALLOWED_SKIPS: .github/allowed-skips.txt
      E2E_CLUSTER: kind
      PART: ${{ matrix.part }}
      TESTS: ${{ matrix.tests }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
          # The part real-tyk builds the last release.
          fetch-depth: 0
      - uses: actions/setup-go@4a3601121dd01d1626a1e23e37211e3254c1c06c # v6.4.0
        with:
          go-version: "1.26"
          cache: false
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      # The managed data plane then runs the official images of Tyk and Valkey, and the other tests run this image's program.
      - if: matrix.part == 'real-tyk'
        env:
          TAG: ${{ matrix.tyk }}
        run: |
          image=docker.io/tykio/tyk-gateway:$TAG
          docker cp "$(docker create "$image"):/opt/tyk-gateway" "$RUNNER_TEMP/tyk"
          sudo apt-get update && sudo apt-get install -y redis-server
          printf '%s\n' "TYK_GATEWAY_IMAGE=$image" "TYK_GATEWAY_BIN=$RUNNER_TEMP/tyk/tyk" \
            "TYK_GATEWAY_TEMPLATES=$RUNNER_TEMP/tyk/templates" >>"$GITHUB_ENV"
      # Some scenarios enter the network of kind's node, which needs root.
      - run: |
          # The contract takes one name at a time.
          for name in ${TESTS:---}; do
            sudo --preserve-env env "PATH=$PATH" cargo test-all "$PART" "$name"
          done
        # The limit is below the job's, so that the evidence is still uploaded.
        timeout-minutes: 300
      - if: matrix.part == 'guides'
        run: sudo --preserve-env env "PATH=$PATH" sh -c 'cargo demo --pods && cargo demo tyk --pods'
      - if: failure()
        run: |
          [ ! -d target/e2e-evidence ] || sudo tar -czf "$RUNNER_TEMP/evidence.tar.gz" -C target e2e-evidence
      - if: failure()
        uses: actions/upload-artifact@043fb46d1a93c77aae656e7c1c64a875d1fc6a0a # v7.0.1
        with:
          name: evidence-${{ matrix.part }}-${{ matrix.tyk }}-${{ github.run_attempt }}
          path: ${{ runner.temp }}/evidence.tar.gz
          if-no-files-found: ignore
          retention-days: 14
