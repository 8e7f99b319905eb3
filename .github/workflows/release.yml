# A tag such as v0.1.0 publishes the npm packages, the container image and a GitHub release.
# It needs the repository secret NPM_TOKEN, with permission to publish in the @raftmq scope.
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

  publish:
    needs: [test, checks]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: 24
      - run: npm ci
      - run: npm run release -- --complete
      - name: Check that every package has the version of the tag
        run: |
          for package in .build/packages/*.tgz; do
            [[ $package == *"-${GITHUB_REF_NAME#v}.tgz" ]] || { echo "$package does not match $GITHUB_REF_NAME"; exit 1; }
          done
      - name: Run the quickstart in the image
        run: docker run --rm "raftmq:${GITHUB_REF_NAME#v}" dev --quickstart --once
      - name: Publish the npm packages
        env:
          NPM_TOKEN: ${{ secrets.NPM_TOKEN }}
        run: |
          registry=$(npm config get registry)
          npm config set "${registry#https:}:_authToken" "$NPM_TOKEN"
          for package in .build/packages/*.tgz; do npm publish "./$package"; done
      - name: Publish the image
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          image="ghcr.io/${GITHUB_REPOSITORY,,}:${GITHUB_REF_NAME#v}"
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          docker tag "raftmq:${GITHUB_REF_NAME#v}" "$image"
          docker push "$image"
      - name: Create the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: gh release create "$GITHUB_REF_NAME" --notes 'See CHANGELOG.md.' .build/release/*
