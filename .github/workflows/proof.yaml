# Puts each known fault back, and fails if the simulator misses one: e2e/sim/README.md. Too slow for every commit.
name: proof
on:
  schedule:
    - cron: "43 2 * * 1"
  workflow_dispatch:
permissions:
  contents: read
env:
  RUSTUP_TOOLCHAIN: "1.95"
jobs:
  proof:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - run: cargo e2e sim --proof
      - if: failure()
        uses: actions/upload-artifact@043fb46d1a93c77aae656e7c1c64a875d1fc6a0a # v7.0.1
        with:
          name: stories-${{ github.run_attempt }}
          path: target/proof/*.txt
          if-no-files-found: ignore
          retention-days: 14
