# Runs .ci/run, the README's container and a first day on other systems for each change, test:full nightly, and the labs,
# soak and Apache Kafka's own tests weekly.
# A tag such as v0.1.0 runs test:full and the labs, and makes a draft release.
name: CI

on:
  pull_request:
  push:
    branches: [main]
    tags: ["v*"]
  schedule:
    - cron: "17 3 * * 0"
    - cron: "17 3 * * 1-6"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  quick:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
      - run: npm install --global deno@2.9.11
      - run: deno task check
      - run: deno task docs && git diff --exit-code
      - run: deno task test

  # Together with `quick`, this is what .ci/run runs.
  ci:
    if: github.event_name == 'pull_request' || (github.event_name == 'push' && github.ref_type == 'branch')
    uses: ./.github/workflows/task.yaml
    with: { task: "test:ci" }

  first-day:
    strategy:
      fail-fast: false
      matrix:
        runner: [windows-2025, macos-15, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v7
      - run: npx -y deno@2.9.11 task test tests/quick/cli/first_day_test.ts

  container:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v7
      - run: sudo apt-get update && sudo apt-get install --yes kcat
      - run: docker build -t kaas .
      - name: Start the README's container, and write and read a record from outside
        run: |
          docker run -p 127.0.0.1:9092:9092 -v kaas-data:/data kaas &
          timeout 60 sh -c 'until kcat -b localhost:9092 -L; do sleep 1; done'
          echo hello | timeout 60 kcat -b localhost:9092 -P -t greetings
          test "$(timeout 60 kcat -b localhost:9092 -C -t greetings -e -q)" = hello

  full:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch' || github.ref_type == 'tag'
    name: full (${{ matrix.name }})
    needs: quick
    strategy:
      fail-fast: false
      matrix:
        include:
          - { name: clients, paths: tests/clients }
          - { name: Kubernetes, paths: tests/kubernetes }
          - { name: NFS, paths: tests/labs/nfs/essentials_test.ts }
          - { name: Apache Kafka, paths: tests/labs/suites/apache_kafka/essentials_test.ts }
          - { name: the rest, paths: tests/quick tests/slow }
    uses: ./.github/workflows/task.yaml
    with: { task: "test:full ${{ matrix.paths }}" }

  labs:
    if: github.event.schedule == '17 3 * * 0' || github.event_name == 'workflow_dispatch' || github.ref_type == 'tag'
    needs: quick
    uses: ./.github/workflows/task.yaml
    with:
      task: test:release
      # The node lab needs cgroup v1. The repository's variable LAB_RUNNER names a machine that has it.
      runner: ${{ vars.LAB_RUNNER || 'ubuntu-24.04' }}

  soak:
    if: github.event.schedule == '17 3 * * 0' || github.event_name == 'workflow_dispatch'
    needs: quick
    uses: ./.github/workflows/task.yaml
    with: { task: soak --minutes=90 }

  apache-kafka:
    if: github.event.schedule == '17 3 * * 0' || github.event_name == 'workflow_dispatch'
    needs: quick
    strategy:
      fail-fast: false
      matrix:
        suite: [clients, core, tools, streams, connect, mirrormaker]
    uses: ./.github/workflows/task.yaml
    with:
      task: test tests/labs/suites/apache_kafka/all_test.ts
      cases: ^${{ matrix.suite }}/

  outdated:
    if: github.event.schedule == '17 3 * * 0' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v7
      - run: npm install --global deno@2.9.11
      - name: Report the dependencies that have a newer version
        env:
          NO_COLOR: "1"
        run: |
          deno outdated > outdated.txt
          npm --prefix docs ci --ignore-scripts --no-audit --no-fund
          # npm exits with 1 if a package is outdated.
          npm --prefix docs outdated >> outdated.txt || test -s outdated.txt
          if [ -s outdated.txt ]; then
            echo "::warning::Some dependencies are outdated; see the summary of this run"
            sed 's/^/    /' outdated.txt >> "$GITHUB_STEP_SUMMARY"
          fi

  release:
    if: github.ref_type == 'tag'
    needs: [first-day, container, full, labs]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v7
        with: { persist-credentials: false }
      - run: npm install --global deno@2.9.11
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
