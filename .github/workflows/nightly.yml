name: Nightly

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  nightly:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/setup-tools
        with:
          tier: nightly
      - run: npm run test:nightly
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: reports
          include-hidden-files: true
          path: |
            coverage/
            .build/nightly/**/*.html
            .build/nightly/**/*.log
