# The gates are in .ci/run, so that they are the same here and on a developer's machine. Actions are pinned by commit.
name: ci
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
concurrency:
  group: ci-${{ github.ref }}
  # A release needs a finished run for its commit on main.
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}
env:
  CARGO_TERM_COLOR: always
  # The compiler of the Dockerfile. With `stable`, each new lint of Clippy would fail a commit that did not cause it.
  RUSTUP_TOOLCHAIN: "1.95"
jobs:
  gates:
    runs-on: ubuntu-24.04
    timeout-minutes: 100
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-go@4a3601121dd01d1626a1e23e37211e3254c1c06c # v6.4.0
        with:
          go-version: "1.26"
          cache: false
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --component rustfmt,clippy
      - id: cache
        uses: actions/cache/restore@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: |
            ~/.cargo/registry
            ~/.cache/routewright
            target
          key: gates-${{ env.RUSTUP_TOOLCHAIN }}-${{ hashFiles('Cargo.lock', 'e2e/tools/**', 'e2e/src/tools/**') }}
          restore-keys: gates-${{ env.RUSTUP_TOOLCHAIN }}-
      # Some scenarios enter the network of kind's node, which needs root.
      - run: sudo --preserve-env=HOME,CARGO_TERM_COLOR,RUSTUP_TOOLCHAIN env "PATH=$PATH" .ci/run
        # The limit is below the job's, so that the next steps still run.
        timeout-minutes: 80
      - if: always()
        run: sudo chown -R "$(id -u):$(id -g)" . ~/.cargo ~/.cache
      - name: Pack the evidence, and keep it out of the cache
        if: failure()
        run: |
          shopt -s nullglob
          folders=(~/.cache/routewright/tools/target-ci-*/e2e-evidence)
          [ ${#folders[@]} -eq 0 ] || tar -czf "$RUNNER_TEMP/evidence.tar.gz" --remove-files "${folders[@]}"
      - if: failure()
        uses: actions/upload-artifact@043fb46d1a93c77aae656e7c1c64a875d1fc6a0a # v7.0.1
        with:
          name: evidence-gates-${{ github.run_attempt }}
          path: ${{ runner.temp }}/evidence.tar.gz
          if-no-files-found: ignore
          retention-days: 14
      # A cache cannot be replaced. A failed run saves under a key of its own, from which the next attempt starts.
      - if: ${{ !cancelled() && steps.cache.outcome == 'success' && steps.cache.outputs.cache-hit != 'true' }}
        uses: actions/cache/save@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: |
            ~/.cargo/registry
            ~/.cache/routewright
            target
          key: ${{ steps.cache.outputs.cache-primary-key }}${{ job.status != 'success' && format('-partial-{0}-{1}', github.run_id, github.run_attempt) || '' }}
  image:
    # Finds a broken Dockerfile before a tag starts the release workflow.
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: docker build -t routewright:ci .
      - run: docker run --rm routewright:ci version
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - run: ROUTEWRIGHT_IMAGE=routewright:ci E2E_GARAGE=2.2 cargo e2e test website
  msrv:
    # The oldest compiler that Cargo.toml promises.
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: |
          version=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)
          rustup toolchain install "$version" --profile minimal
          cargo "+$version" check --locked --workspace --all-targets --all-features
  macos:
    # A release has the kubectl plugin for macOS.
    runs-on: macos-15
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - run: cargo run --locked -p routewright --bin routewright -- version
