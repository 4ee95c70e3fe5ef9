name: Checks

on:
  push:
    branches: ["**"]
  pull_request:
  workflow_call: # for the nightly job and a release
    inputs:
      arguments:
        description: The arguments of .ci/run
        type: string
        required: true

permissions:
  contents: read

jobs:
  checks:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.arguments && 360 || 90 }}
    env:
      TIER: ${{ inputs.arguments && 'full' || 'gate' }}
    container:
      # .ci/install.sh names the packages of Debian 12.
      image: golang:1.27-bookworm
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
      - name: Install the toolchains that Debian 12 has only in older versions
        run: |
          micromamba create -q -y -p /opt/toolchains -c conda-forge gcc=16 python=3.15 nodejs=26 openjdk=25
          echo /opt/toolchains/bin >>"$GITHUB_PATH"
      - uses: dtolnay/rust-toolchain@master
        with:
          toolchain: "1.100"
          components: clippy
          targets: wasm32-unknown-unknown
      - uses: stCarolas/setup-maven@v5
        with:
          maven-version: 3.10.3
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
          key: ${{ env.TIER }}-${{ hashFiles('**/go.sum', '.ci/install.sh') }}-${{ steps.date.outputs.week }}
          restore-keys: ${{ env.TIER }}-
      - name: Resume from the record of finished units
        if: inputs.arguments
        uses: actions/cache/restore@v4
        with:
          path: .ci/out
          key: record-${{ github.run_id }}
          restore-keys: record-
      - run: bash .ci/run ${{ inputs.arguments }}
      - name: Keep the record
        if: always() && inputs.arguments
        uses: actions/cache/save@v4
        with:
          path: .ci/out
          key: record-${{ hashFiles('.ci/out/record.json') }}
      - name: Keep the logs
        if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs ${{ inputs.arguments || 'gate' }}
          include-hidden-files: true
          path: |
            .ci/out/record.json
            .ci/out/*/*.json
            .ci/out/*/*.log
