# Each job runs on its own machine, and can be rerun alone. test/architecture/jobs.test.ts compares
# the two lists with test/jobs/jobs.ts. To run a job locally: npm run test:nightly -- JOB
name: Nightly

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:
  workflow_call:
    inputs:
      checks-only:
        description: Leaves out the measurements.
        type: boolean
        default: false

permissions:
  contents: read

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 200
    strategy:
      fail-fast: false
      matrix:
        job:
          - alerts
          - archive-seeds
          - archive-sync
          - backup-archive-bucket
          - backup-s3
          - bench-access-control
          - bench-command
          - bench-console-memory
          - bench-failover-slow-disks
          - bench-lite-topics
          - bench-log-repair
          - bench-regression
          - bench-scrub
          - bench-stalls
          - bench-timers
          - chaos
          - console-accessibility
          - examples
          - guarantee-matrix
          - install
          - large-messages
          - live-migration
          - master-slave
          - migration
          - mqadmin
          - mutations
          - older-linux
          - packages
          - regression
          - remoting-java
          - rocketmq-benchmarks
          - rocketmq-examples
          - rocketmq-metrics
          - runner
          - rust-sdk
          - secured-clients
          - soak-broker-groups
          - soak-compose
          - soak-compose-dashboard
          - soak-fifo-order
          - soak-full-disk
          - soak-kubernetes
          - soak-large-backup
          - soak-mutated-frames
          - soak-operators
          - soak-overload
          - soak-overload-follower
          - soak-overload-java-grpc
          - soak-overload-java-remoting
          - soak-published-ports
          - soak-replicas
          - soak-silent-clients
          - soak-small-memory
          - start-scripts
          - upgrade
    steps:
      - uses: actions/checkout@v5
        with:
          # Some jobs build the baseline commit.
          fetch-depth: 0
      - uses: ./.github/actions/run-job
        with:
          job: ${{ matrix.job }}

  measurement:
    if: ${{ !inputs.checks-only }}
    runs-on: ubuntu-24.04
    timeout-minutes: 200
    strategy:
      fail-fast: false
      matrix:
        job:
          - bench-console
          - bench-crowd
          - bench-failover
          - bench-noisy-tenant
          - bench-peers
          - bench-remoting-pause
          - coverage
    steps:
      - uses: actions/checkout@v5
        with:
          # Some jobs build the baseline commit.
          fetch-depth: 0
      - uses: ./.github/actions/run-job
        with:
          job: ${{ matrix.job }}
