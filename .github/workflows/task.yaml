# Runs one task of deno.json, with everything that its tests need.
name: Task

on:
  workflow_call:
    inputs:
      task: { description: The task and its arguments, type: string, required: true }
      cases: { description: The value of KAAS_TEST_CASES, type: string, default: "" }
      runner: { description: The label of the machine, type: string, default: ubuntu-24.04 }

jobs:
  run:
    runs-on: ${{ inputs.runner }}
    timeout-minutes: 180
    # The labs and the tests that mount file systems need root on Debian.
    container:
      image: node:24-bookworm
      options: --privileged --init --tmpfs /dev/shm:exec,size=8g
    steps:
      - uses: actions/checkout@v7
        with: { fetch-depth: 0 }
      - run: git config --global --add safe.directory "$PWD"
      - uses: actions/setup-go@v7
        with: { go-version: stable, cache: false }
      - uses: mamba-org/setup-micromamba@v3
        with: { init-shell: none }
      - run: .ci/run ${{ inputs.task }}
        env:
          KAAS_TEST_CASES: ${{ inputs.cases }}
