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
