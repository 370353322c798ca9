# Checks the locked packages against the registry's security advisories: each week, and by hand. It gets no secret.
# This workflow is checked with actionlint, but untried on GitHub.
name: Advisories

on:
  schedule:
    - cron: "43 5 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  audit:
    strategy:
      # An advisory for a tool must not hide one for the executable.
      fail-fast: false
      matrix:
        directory: [".", src/packaging/notices, src/packaging/site, test/mutants/stryker]
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    # The runner's own Node.js may be too old for make.
    container:
      image: node:26-bookworm
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: make audit DIRECTORY="$LOCKED_IN"
        env:
          LOCKED_IN: ${{ matrix.directory }}
