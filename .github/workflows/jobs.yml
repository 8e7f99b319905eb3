# Runs the jobs of one tier of test/jobs/jobs.ts. Each job has its own machine, and can be rerun alone.
# To run a job locally: npm run job -- JOB
name: Jobs

on:
  workflow_call:
    inputs:
      tier:
        description: '`release` or `weekly`.'
        type: string
        required: true

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: 24
          cache: npm
      - run: npm ci && npm run build
      - id: list
        run: |
          names=$(node .build/test/jobs/run.js names "$TIER")
          echo "names=$names" >>"$GITHUB_OUTPUT"
        env:
          TIER: ${{ inputs.tier }}

  job:
    needs: list
    runs-on: ubuntu-24.04
    timeout-minutes: 200
    strategy:
      fail-fast: false
      matrix:
        job: ${{ fromJSON(needs.list.outputs.names) }}
    steps:
      - uses: actions/checkout@v5
        with:
          # Some jobs build the baseline commit.
          fetch-depth: 0
      - uses: ./.github/actions/run-job
        with:
          job: ${{ matrix.job }}
