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
jobs:
  gates:
    runs-on: ubuntu-24.04
    # A cold run builds every tool, and only a job that succeeds saves the cache.
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@11d5960a326750d5838078e36cf38b85af677262 # v4.4.0
        with:
          persist-credentials: false
      - uses: actions/setup-go@d35c59abb061a4a6fb18e82ac0862c26744d6ab5 # v5.5.0
        with:
          go-version: "1.26"
          cache: false
      - run: rustup toolchain install stable --profile minimal --component rustfmt,clippy
      - uses: actions/cache@5a3ec84eff668545956fd18022155c47e93e2684 # v4.2.3
        with:
          path: |
            ~/.cargo/registry
            ~/.cache/routewright
            target
          key: ${{ runner.os }}-${{ hashFiles('Cargo.lock', 'e2e/tools/**', 'e2e/src/tools.rs') }}
          restore-keys: ${{ runner.os }}-
      # The test cluster lives in namespaces of its own, and making them needs root.
      - run: sudo --preserve-env=HOME,CARGO_TERM_COLOR env "PATH=$PATH" .ci/run
      - if: always()
        run: sudo chown -R "$(id -u):$(id -g)" target ~/.cargo ~/.cache
  kind:
    # The scenarios of docs/src/scenarios.md and the demos, on a cluster that the repository does not build.
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    # This job has never run. Until it has passed once, its failure must not block a release.
    continue-on-error: true
    env:
      E2E_CLUSTER: kind
    steps:
      - uses: actions/checkout@11d5960a326750d5838078e36cf38b85af677262 # v4.4.0
        with:
          persist-credentials: false
      - uses: actions/setup-go@d35c59abb061a4a6fb18e82ac0862c26744d6ab5 # v5.5.0
        with:
          go-version: "1.26"
          cache: false
      - run: rustup toolchain install stable --profile minimal
      - uses: actions/cache@5a3ec84eff668545956fd18022155c47e93e2684 # v4.2.3
        with:
          path: |
            ~/.cargo/registry
            ~/.cache/routewright
            target
          key: kind-${{ runner.os }}-${{ hashFiles('Cargo.lock', 'e2e/tools/**', 'e2e/src/tools.rs') }}
          restore-keys: kind-${{ runner.os }}-
      # Go verifies the module's checksum. This version pins a node image with Kubernetes 1.36 by digest.
      - run: |
          GOBIN="$RUNNER_TEMP/bin" go install sigs.k8s.io/kind@v0.32.0
          echo "$RUNNER_TEMP/bin" >>"$GITHUB_PATH"
      - run: cargo e2e test scenarios
      - run: cargo demo && cargo demo tyk
  image:
    # Finds a broken Dockerfile before a tag starts the release workflow.
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@11d5960a326750d5838078e36cf38b85af677262 # v4.4.0
        with:
          persist-credentials: false
      - run: docker build -t routewright:ci .
      - run: docker run --rm routewright:ci version
  msrv:
    # The oldest compiler that Cargo.toml promises.
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@11d5960a326750d5838078e36cf38b85af677262 # v4.4.0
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
      - uses: actions/checkout@11d5960a326750d5838078e36cf38b85af677262 # v4.4.0
        with:
          persist-credentials: false
      - run: rustup toolchain install stable --profile minimal
      - run: cargo +stable run --locked -p routewright --bin routewright -- version
