name: Weekly

on:
  schedule:
    - cron: '17 2 * * 6'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  tiers:
    strategy:
      fail-fast: false
      matrix:
        tier: [release, weekly]
    uses: ./.github/workflows/jobs.yml
    with:
      tier: ${{ matrix.tier }}
