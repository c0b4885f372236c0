# Runs the stages of .ci/release in parallel jobs, weekly and on request.
name: Release checks

on:
  schedule:
    - cron: '17 2 * * 6'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  stages:
    name: ${{ matrix.stages }}
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    strategy:
      fail-fast: false
      matrix:
        stages:
          - full
          - sweep
          - long
          - endurance
          - comparison
          - compose
          - seeds
          - new-seeds
          - mutants
          - package-managers toolchains
    steps:
      - uses: actions/checkout@v4
        with:
          # The upgrade tests build earlier releases from the history.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: .ci/release ${{ matrix.stages }}
      - name: Keep the plans of failed simulations
        if: failure() || cancelled()
        uses: actions/upload-artifact@v4
        with:
          name: failed plans of ${{ matrix.stages }}, attempt ${{ github.run_attempt }}
          path: kvorum-sim
          if-no-files-found: ignore
