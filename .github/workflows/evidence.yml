# Runs the long checks every week and before a release. New releases of other projects can break them at any time.
name: Evidence
on:
  schedule:
    - cron: '17 3 * * 1'
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

jobs:
  evidence:
    runs-on: ubuntu-latest
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-node@v7
        with:
          node-version: '24'
          cache: npm
      - uses: mamba-org/setup-micromamba@v3
      - run: scripts/ci/evidence.sh
