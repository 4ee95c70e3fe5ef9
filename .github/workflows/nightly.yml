name: Nightly

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  full:
    uses: ./.github/workflows/checks.yml
    with:
      arguments: full --for 5h

  search:
    needs: full # both add to one record
    if: ${{ !cancelled() }}
    uses: ./.github/workflows/checks.yml
    with:
      arguments: search --for 2h

  vulnerabilities: # is no unit of .ci/run, because its result changes while the files do not
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    container: golang:1.27-bookworm
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Look for known vulnerabilities in the code that the programs call
        run: go run golang.org/x/vuln/cmd/govulncheck@v1.10.0 ./cmd/... ./server/... ./sdk/...
        env:
          CGO_ENABLED: "0"
          GOFLAGS: -buildvcs=false
