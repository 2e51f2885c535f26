# Tests each change. A tag such as v0.1.0 also makes a draft release.
name: CI

on:
  pull_request:
  push:
    branches: [main]
    tags: ["v*"]

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  quick:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - run: npm install --global deno@2.9.6
      - run: deno task check
      - run: deno task test

  full:
    needs: quick
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    # The NFS lab and the tests that mount file systems need root on Debian.
    container:
      image: node:24-bookworm
      options: --privileged --init --tmpfs /dev/shm:exec,size=8g
    steps:
      - uses: actions/checkout@v4
      - run: git config --global --add safe.directory "$PWD"
      - uses: actions/setup-go@v5
        with: { go-version: stable, cache: false }
      - uses: mamba-org/setup-micromamba@v2
        with: { init-shell: none }
      - run: .ci/run

  release:
    if: github.ref_type == 'tag'
    needs: full
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v4
        with: { persist-credentials: false }
      - run: npm install --global deno@2.9.6
      - run: deno task release --all
      - name: Check that the executable runs, and has the tag's version
        run: |
          tar -xzf release/kaas-*-linux-x64.tar.gz --strip-components=1 -C "$RUNNER_TEMP"
          test "v$("$RUNNER_TEMP/kaas" --version)" = "$GITHUB_REF_NAME"
      - name: Make a draft release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          awk '/^## / { sections++ } sections == 1' CHANGELOG.md |
            gh release create "$GITHUB_REF_NAME" release/* --draft --verify-tag --notes-file -
