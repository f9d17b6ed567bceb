# SPDX-License-Identifier: Apache-2.0
name: Long tier
on:
  schedule:
    - cron: '17 2 * * 0'
  workflow_dispatch:
permissions:
  contents: read
jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        part: [lint, unit, system, faults, site, simulator, planted-bugs, sanitizers, simulator-asan,
               upgrade, kernels, debian-13, release]
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    container:
      image: buildpack-deps:bookworm-scm  # as in ci.yml
      options: --privileged --init --volume /dev:/dev --volume /tmp --volume /var/tmp
    env:
      CCACHE_DIR: /var/cache/ccache
      LUMEO_DEVELOPMENT: 'ON'  # the options of CI, whose cache then fits
      PART: ${{ matrix.part }}
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0
          persist-credentials: false
      # The compiler, Node.js and the tools of some suites come from conda-forge.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
          generate-run-shell: false
          micromamba-binary-path: /usr/local/bin/micromamba
      - run: .ci/prepare --full
      - uses: actions/cache/restore@v5
        with:
          path: /var/cache/ccache
          key: ccache-${{ github.sha }}
          restore-keys: ccache-
      - run: scripts/selftest --full "$PART"
