name: Checks

on:
  push:
    branches: ["**"]
  pull_request:
  workflow_call: # the release workflow checks a tag
    inputs:
      size:
        type: string

permissions:
  contents: read

jobs:
  checks:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.size == 'full' && 360 || 120 }}
    strategy:
      fail-fast: false
      matrix:
        group: [analyses, behaviour, races, searches] # see .ci/run
    container:
      # .ci/install.sh names the packages of Debian 12.
      image: golang:1.26-bookworm
      # Tests create namespaces, leave killed processes to init, and keep their temporary files in memory.
      options: --privileged --init --shm-size 4g
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the upgrade tests build earlier releases from the history
          persist-credentials: false
      - name: Trust the checkout, which belongs to another user
        run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Date the cache, so that one is saved each week
        id: date
        run: echo "week=$(date -u +%G-%V)" >>"$GITHUB_OUTPUT"
      - uses: actions/cache@v4
        with:
          path: |
            /go/pkg/mod
            ~/.cache/go-build
            ~/.cache/staticcheck
            ~/.cache/trellis-ci
          key: ${{ matrix.group }}-${{ hashFiles('**/go.sum', '.ci/install.sh') }}-${{ steps.date.outputs.week }}
          restore-keys: ${{ matrix.group }}-
      - run: bash .ci/run ${{ inputs.size }} tools ${{ matrix.group }}
      - name: Keep the logs
        if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs-${{ matrix.group }}
          include-hidden-files: true
          path: |
            .ci/out/*.json
            .ci/out/*.err
            .ci/out/*.log
