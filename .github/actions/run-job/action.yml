name: Run a job
description: Runs one job of test/jobs/jobs.ts, and keeps its output and reports.

inputs:
  job:
    description: The name of the job.
    required: true

runs:
  using: composite
  steps:
    # Several soak tests write about 20 GB.
    - name: Free disk space
      if: runner.environment == 'github-hosted'
      run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet /usr/local/.ghcup
      shell: bash
    - uses: ./.github/actions/setup-tools
      with:
        tier: jobs
    # npm 12 skips the install scripts of dependencies, and an installation must work with it.
    - name: Use npm 12
      if: inputs.job == 'install' || inputs.job == 'packages'
      run: npm install --global npm@12
      shell: bash
    - run: npm ci
      shell: bash
    # The runner has cgroup v2, on which test/jobs/kubernetes/cluster.sh does not work.
    - name: Start Kubernetes
      if: startsWith(inputs.job, 'soak-kubernetes')
      run: |
        echo '{kind: Cluster, apiVersion: kind.x-k8s.io/v1alpha4,
          nodes: [{role: control-plane}, {role: worker}, {role: worker}, {role: worker}]}' |
          kind create cluster --config - --wait 5m
        kubectl patch storageclass standard -p '{"allowVolumeExpansion": true}'
        echo "KUBECONFIG=$HOME/.kube/config" >>"$GITHUB_ENV"
        echo 'RAFTMQ_TEST_LOAD_IMAGE=kind load image-archive' >>"$GITHUB_ENV"
      shell: bash
    - run: npm run job -- "$JOB"
      shell: bash
      env:
        JOB: ${{ inputs.job }}
    - uses: actions/upload-artifact@v4
      if: always()
      with:
        name: ${{ inputs.job }}-${{ github.run_attempt }}
        include-hidden-files: true
        path: |
          coverage/
          .build/jobs/**/*.html
          .build/jobs/**/*.log
          .build/jobs/client-events/unpublished.jsonl
