# Runs .ci/run for each pull request and each push to main or to a release's branch. It gets no secret.
# This workflow is checked with actionlint, but untried on GitHub.
name: CI

on:
  pull_request:
  push:
    branches: [main, "release-*"]
  workflow_call:

permissions:
  contents: read

# A new push to a pull request ends the run before it. Other runs never wait for each other.
concurrency:
  group: ci-${{ github.event.pull_request.number || github.run_id }}
  cancel-in-progress: true

jobs:
  test:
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
      - run: .ci/run
      - if: ${{ !cancelled() }}
        uses: actions/upload-artifact@v7
        with:
          name: results-test-${{ github.run_attempt }}
          path: .tools/results
          include-hidden-files: true
