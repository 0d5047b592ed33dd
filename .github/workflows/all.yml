# Runs all tests every week and before a release. New releases of other projects can break them at any time.
name: All tests
on:
  schedule:
    - cron: '17 3 * * 1'
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

jobs:
  all:
    strategy:
      fail-fast: false
      matrix:
        parts: [quick unit, core clusters, weekly, mutations soak, full, storage, simulation models, etcd applications]
    runs-on: ubuntu-latest
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-node@v7
        with:
          node-version: '26'
          cache: npm
      - uses: mamba-org/setup-micromamba@v3
      - name: Let strace attach to running nodes
        run: sudo sysctl kernel.yama.ptrace_scope=0
      - run: .ci/run --all ${{ matrix.parts }}
