# Runs the release check and the long runs of seeds every night, and for release.yml. Their parts run in parallel.
name: Release check

on:
  schedule:
    - cron: "17 3 * * *"
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

jobs:
  check:
    # Later images have no conda, which installs SeaweedFS for the fault runs.
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        part:
          - before-release model-checker
          - before-release new-seeds
          - before-release virtual
          - before-release full-length
          - before-release tests
          - before-release faults
          - before-release manual
          - before-release integrations
          - before-release api-clients
          - before-release frameworks
          - nightly bypass
          - nightly fuzz
          - nightly faults
          - nightly model-mutants
          - nightly fixed-seeds
          - nightly new-seeds
          - nightly virtual
    steps:
      - uses: actions/checkout@v6
        with:
          # The fault runs upgrade from the commit of an earlier release.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v6
        with:
          node-version: 26
          cache: npm
      - if: matrix.part == 'before-release api-clients'
        uses: actions/setup-python@v6
        with:
          python-version: "3.15"
      - if: matrix.part == 'before-release api-clients'
        uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          cache: false
      - run: .ci/${{ matrix.part }}
