# For a tag such as v0.6.0, runs all tests, hands their results to make release, and publishes dist/release:
# the whole directory on GitHub Pages, and its top files as a GitHub release. CONTRIBUTING.md has the settings.
# This workflow is checked with actionlint, but untried on GitHub.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

concurrency:
  group: release

jobs:
  # These mistakes would otherwise show only after all tests.
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - env:
          ADDRESS: ${{ vars.RELEASE_ADDRESS }}
        run: |
          : "${ADDRESS:?The repository has no variable RELEASE_ADDRESS. See CONTRIBUTING.md.}"
          version=$(jq -r .version package.json)
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "package.json has the version $version, so the tag must be v$version." >&2
            exit 1
          fi

  test:
    needs: check
    uses: ./.github/workflows/ci.yml

  long-tests:
    needs: check
    uses: ./.github/workflows/long-tests.yml

  # Only this job has the key, and it cannot write to the repository.
  build:
    needs: [test, long-tests]
    environment: release
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    container:
      image: node:22-bookworm
      options: --init
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0
          persist-credentials: false
      # The clone's directory belongs to the runner's user, and git would refuse it to root.
      - run: git config --system --add safe.directory '*'
      - run: .ci/run --install
      - uses: actions/download-artifact@v8
        with:
          pattern: results-*
          path: .tools/handed-in
      - name: Unpack the key
        env:
          KEY_ARCHIVE: ${{ secrets.RELEASE_KEY }}
        run: |
          : "${KEY_ARCHIVE:?The repository has no secret RELEASE_KEY. See CONTRIBUTING.md.}"
          mkdir -m 700 "$RUNNER_TEMP/key"
          printf %s "$KEY_ARCHIVE" | base64 --decode | tar --extract --gzip --no-same-owner -C "$RUNNER_TEMP/key"
      - env:
          SERVED_AT: ${{ vars.RELEASE_ADDRESS }}
        run: make release ADDRESS="$SERVED_AT" KEY="$RUNNER_TEMP/key" RESULTS=.tools/handed-in
      - uses: actions/upload-artifact@v7
        with:
          name: release
          path: dist/release
          if-no-files-found: error

  pages:
    needs: build
    environment: github-pages
    permissions:
      pages: write
      id-token: write
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: release
          path: release
      - uses: actions/upload-pages-artifact@v5
        with:
          path: release
      - uses: actions/deploy-pages@v5

  # The release is announced last, because its install script downloads from the pages.
  announce:
    needs: pages
    permissions:
      contents: write
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: release
          path: release
      - env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          mapfile -t files < <(find release -maxdepth 1 -type f)
          gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file release/RELEASE-NOTES.md "${files[@]}"
