# A tag such as v0.1.0 publishes the npm packages, the container image and a GitHub release.
# Each npm package must name this workflow as its trusted publisher: see docs/internals/release.md.
# If the last job fails, rerun only that job: it publishes the same files, and repeats no package.
name: Release

on:
  push:
    tags: ['v*']

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/ci.yml

  checks:
    uses: ./.github/workflows/jobs.yml
    with:
      tier: release

  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: 24
      - name: Check that every package has the version of the tag
        run: |
          for manifest in package.json packages/*/package.json; do
            version=$(node -p "require('./$manifest').version")
            [[ v$version == "$GITHUB_REF_NAME" ]] || { echo "$manifest has version $version, but the tag is $GITHUB_REF_NAME"; exit 1; }
          done
      - uses: docker/setup-qemu-action@v3
        with:
          platforms: arm64
      - run: npm ci
      - run: npm run release -- --complete
      - uses: actions/upload-artifact@v4
        with:
          name: release
          include-hidden-files: true
          overwrite: true
          path: |
            .build/packages/
            .build/release/

  try:
    needs: build
    strategy:
      matrix:
        include:
          - { arch: x64, runner: ubuntu-24.04 }
          - { arch: arm64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 15
    env:
      ARCH: ${{ matrix.arch }}
    steps:
      - uses: actions/setup-node@v5
        with:
          node-version: 24
      - uses: actions/download-artifact@v5
        with:
          name: release
      - name: Run the quickstart from the archive
        run: |
          (cd release && sha256sum --check --quiet SHA256SUMS)
          tar -xzf "release/raftmq-${GITHUB_REF_NAME#v}-linux-$ARCH.tar.gz"
          "raftmq-${GITHUB_REF_NAME#v}/bin/raftmq" dev --quickstart --once
      - name: Run the quickstart in the image
        run: |
          docker load --input "release/raftmq-image-${GITHUB_REF_NAME#v}-linux-$ARCH.tar"
          docker run --rm "raftmq:${GITHUB_REF_NAME#v}" dev --quickstart --once

  try-desktop:
    needs: build
    strategy:
      matrix:
        runner: [windows-2025, macos-15]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 15
    steps:
      - uses: actions/setup-node@v5
        with:
          node-version: 24
      - uses: actions/download-artifact@v5
        with:
          name: release
      - name: Run the quickstart from the archive for macOS
        if: runner.os == 'macOS'
        run: |
          tar -xzf "release/raftmq-${GITHUB_REF_NAME#v}-macos-arm64.tar.gz"
          "raftmq-${GITHUB_REF_NAME#v}/bin/raftmq" dev --quickstart --once
      - name: Run the quickstart from the archive for Windows
        if: runner.os == 'Windows'
        shell: pwsh
        run: |
          $name = "raftmq-$($env:GITHUB_REF_NAME.Substring(1))"
          Expand-Archive "release\$name-windows-x64.zip" -DestinationPath .
          & ".\$name\bin\raftmq.cmd" dev --quickstart --once

  publish:
    needs: [test, checks, try, try-desktop]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
      packages: write
      # For trusted publishing to npm, and for the provenance statements.
      id-token: write
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: 24
      - uses: actions/download-artifact@v5
        with:
          name: release
          path: .build
      - name: Publish the npm packages
        run: |
          if [[ $GITHUB_REF_NAME == *-* ]]; then tag=next; else tag=latest; fi
          node scripts/publish-packages.mjs .build/packages --provenance --tag "$tag"
      - name: Publish the image
        run: |
          version=${GITHUB_REF_NAME#v}
          image="ghcr.io/${GITHUB_REPOSITORY,,}:$version"
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          for arch in x64 arm64; do
            docker load --input ".build/release/raftmq-image-$version-linux-$arch.tar"
            docker tag "raftmq:$version" "$image-$arch"
            docker push "$image-$arch"
          done
          docker buildx imagetools create --tag "$image" "$image-x64" "$image-arm64"
      - name: Create the release
        run: |
          image="ghcr.io/${GITHUB_REPOSITORY,,}"
          notes="See CHANGELOG.md. The image is $image:${GITHUB_REF_NAME#v}; install the chart with --set image.repository=$image."
          gh release view "$GITHUB_REF_NAME" >/dev/null ||
            gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "$notes"
          gh release upload "$GITHUB_REF_NAME" --clobber .build/release/*
          gh release edit "$GITHUB_REF_NAME" --draft=false
