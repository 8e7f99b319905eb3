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
        with:
          # The upgrade test builds an older commit.
          fetch-depth: 0
      - uses: ./.github/actions/setup-tools
        with:
          tier: nightly
      # The runner has cgroup v2, on which test/nightly/kubernetes/cluster.sh does not work.
      - name: Start Kubernetes
        run: |
          echo '{kind: Cluster, apiVersion: kind.x-k8s.io/v1alpha4,
            nodes: [{role: control-plane}, {role: worker}, {role: worker}, {role: worker}]}' |
            kind create cluster --config - --wait 5m
          kubectl patch storageclass standard -p '{"allowVolumeExpansion": true}'
          echo "KUBECONFIG=$HOME/.kube/config" >>"$GITHUB_ENV"
          echo 'RAFTMQ_TEST_LOAD_IMAGE=kind load image-archive' >>"$GITHUB_ENV"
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
