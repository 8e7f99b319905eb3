name: Set up the test tools
description: Installs Node.js and the third-party software that a test tier runs.

inputs:
  tier:
    description: The argument of `.ci/install-tools`.
    default: extended

runs:
  using: composite
  steps:
    - uses: actions/setup-node@v5
      with:
        node-version: 24
        cache: npm
    - uses: actions/setup-go@v6
      with:
        go-version: stable
        cache-dependency-path: '**/go.sum'
    - uses: mamba-org/setup-micromamba@v2
    - run: .ci/install-tools "$TIER"
      shell: bash
      env:
        TIER: ${{ inputs.tier }}
