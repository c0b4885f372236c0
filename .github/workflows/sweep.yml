# Runs the exhaustive system-call sweep, weekly and on request. A run continues where the last one with the same inputs ended.
name: System-call sweep

on:
  schedule:
    - cron: '17 2 * * 0'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  sweep:
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
      - uses: actions/cache/restore@v4
        with:
          path: .kvorum/release
          key: sweep-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: sweep-
      - run: .ci/release sweep-all
        timeout-minutes: 280
      - uses: actions/cache/save@v4
        if: always()
        with:
          path: .kvorum/release
          key: sweep-${{ github.run_id }}-${{ github.run_attempt }}
