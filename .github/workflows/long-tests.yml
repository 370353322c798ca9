# Runs all long tests in shards: each week, by hand, and for a release. It gets no secret.
# This workflow is checked with actionlint, but untried on GitHub.
name: Long tests

on:
  schedule:
    - cron: "17 2 * * 1"
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

jobs:
  shard:
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4, 5, 6, 7, 8]
    runs-on: ubuntu-24.04
    # .ci/run ends by itself after 85 minutes.
    timeout-minutes: 100
    # The tests need root on Debian 12, and make namespaces, mounts and containers of their own.
    container:
      image: node:26-bookworm
      options: --privileged --init
    steps:
      # The tests build earlier releases from the history.
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0
          persist-credentials: false
      # The clone's directory belongs to the runner's user, and git would refuse it to root.
      - run: git config --system --add safe.directory '*'
      # micromamba brings the other majors of PostgreSQL.
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: .ci/run --shard "$SHARD"
        env:
          SHARD: ${{ matrix.shard }}/${{ strategy.job-total }}
      - if: ${{ !cancelled() }}
        uses: actions/upload-artifact@v7
        with:
          name: results-shard-${{ matrix.shard }}-${{ github.run_attempt }}
          path: .tools/results
          include-hidden-files: true
