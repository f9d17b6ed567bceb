# SPDX-License-Identifier: Apache-2.0
# docs/design/RELEASING.md lists the variables and the secret. This workflow publishes nothing.
name: Release
on:
  push:
    tags: ['v[0-9]+.[0-9]+.[0-9]+']
permissions:
  contents: read
jobs:
  release:
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    environment: release
    container:
      image: buildpack-deps:bookworm-scm  # Debian 12 with git
      options: --privileged --init  # it creates Debian systems
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      # The compiler and four libraries come from conda-forge.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
          generate-run-shell: false
          micromamba-binary-path: /usr/local/bin/micromamba
      - run: .ci/prepare --release
      - run: >-
          env -u SIGNING_KEY scripts/dev release --key <(printenv SIGNING_KEY)
          --version "$GITHUB_REF_NAME" --url "$URL" --earlier "$URL" --registry "$REGISTRY"
        shell: bash
        env:
          URL: ${{ vars.RELEASE_URL }}
          REGISTRY: ${{ vars.RELEASE_REGISTRY || 'localhost' }}
          SIGNING_KEY: ${{ secrets.RELEASE_SIGNING_KEY }}
      - uses: actions/upload-artifact@v6
        with:
          name: lumeofs-${{ github.ref_name }}
          path: build/publish
          if-no-files-found: error
