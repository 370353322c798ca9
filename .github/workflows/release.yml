# For a tag such as v0.6.0, runs the tests, hands their results to make release, and publishes dist/release:
# its images in the repository's container registry, the rest of the directory on GitHub Pages, and its top files
# as a GitHub release. CONTRIBUTING.md has the settings.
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
    outputs:
      registry: ${{ steps.inputs.outputs.registry }}
      previous: ${{ steps.inputs.outputs.previous }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - id: inputs
        env:
          ADDRESS: ${{ vars.RELEASE_ADDRESS }}
          FIRST_TAG: ${{ vars.RELEASE_FIRST_TAG }}
        run: |
          : "${ADDRESS:?The repository has no variable RELEASE_ADDRESS. See CONTRIBUTING.md.}"
          version=$(jq -r .version package.json)
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "package.json has the version $version, so the tag must be v$version." >&2
            exit 1
          fi
          echo "registry=ghcr.io/${GITHUB_REPOSITORY,,}" >>"$GITHUB_OUTPUT"
          # The variable names a tag, so that it cannot make a later release drop the earlier packages.
          if [ "$GITHUB_REF_NAME" = "$FIRST_TAG" ]; then
            echo previous=none >>"$GITHUB_OUTPUT"
          elif ! curl -fsSL --retry 3 -o /dev/null "${ADDRESS%/}/SHA256SUMS.minisig"; then
            echo "$ADDRESS has no release. If this is the first, set the variable RELEASE_FIRST_TAG to $GITHUB_REF_NAME." >&2
            exit 1
          fi

  test:
    needs: check
    uses: ./.github/workflows/ci.yml

  # A patch needs none. So the jobs below run also after this one was skipped, but not after any failure.
  long-tests:
    needs: check
    if: endsWith(github.ref_name, '.0')
    uses: ./.github/workflows/long-tests.yml

  # Only this job has the key, and it cannot write to the repository.
  build:
    needs: [check, test, long-tests]
    if: ${{ !failure() && !cancelled() }}
    environment: release
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    # podman mounts the images' layers, which cannot lie on the container's own overlay.
    container:
      image: node:26-bookworm
      options: --privileged --init --volume /var/lib/containers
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
          PUSHED_TO: ${{ needs.check.outputs.registry }}
          TAKEN_FROM: ${{ needs.check.outputs.previous }}
          KEPT_FROM: ${{ vars.RELEASE_OLDEST }}
          BUILDAH_ISOLATION: chroot
        run: >-
          make release ADDRESS="$SERVED_AT" REGISTRY="$PUSHED_TO" KEY="$RUNNER_TEMP/key"
          PREVIOUS="$TAKEN_FROM" OLDEST="$KEPT_FROM" RESULTS=.tools/handed-in
      - uses: actions/upload-artifact@v7
        with:
          name: release
          path: dist/release
          if-no-files-found: error

  # The images are pushed first, because the chart and the Compose file on the pages name them.
  images:
    needs: [check, build]
    if: ${{ !failure() && !cancelled() }}
    permissions:
      packages: write
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: release
          path: release
      - env:
          REGISTRY: ${{ needs.check.outputs.registry }}
          TOKEN: ${{ github.token }}
        run: |
          version=${GITHUB_REF_NAME#v}
          printf %s "$TOKEN" | skopeo login --username "$GITHUB_ACTOR" --password-stdin "${REGISTRY%%/*}"
          for kind in sidecar postgres; do
            skopeo copy --preserve-digests --retry-times 3 \
              "oci-archive:release/guacamole-$version-$kind-amd64.oci.tar" "docker://$REGISTRY:$version-$kind"
          done

  pages:
    needs: images
    if: ${{ !failure() && !cancelled() }}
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
      # GitHub Pages supports 1 GB, and the images' archives would leave no room for earlier packages.
      - run: rm release/*.oci.tar
      # A failed attempt leaves its artifact behind, and deploy-pages refuses a name that two artifacts have.
      - uses: actions/upload-pages-artifact@v5
        with:
          name: github-pages-${{ github.run_attempt }}
          path: release
      - uses: actions/deploy-pages@v5
        with:
          artifact_name: github-pages-${{ github.run_attempt }}

  # The release is announced last, because its install script downloads from the pages.
  announce:
    needs: pages
    if: ${{ !failure() && !cancelled() }}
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
          # The packages of earlier versions are only for apt.
          mapfile -t files < <(find release -maxdepth 1 -type f \( ! -name '*.deb' -o -name "guacamole_${GITHUB_REF_NAME#v}_*" \))
          gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file release/RELEASE-NOTES.md "${files[@]}"
