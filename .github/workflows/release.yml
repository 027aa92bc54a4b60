# Stages the package on npm when a tag such as v0.13.0 is pushed. A maintainer then approves it.
# CONTRIBUTING.md describes the steps of a release.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/ci.yml

  release-check:
    uses: ./.github/workflows/scheduled.yml

  publish:
    needs: [test, release-check]
    runs-on: ubuntu-latest
    timeout-minutes: 15
    environment: npm
    permissions:
      contents: read
      # npm uses this token to sign the provenance statement, and for trusted publishing.
      id-token: write
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-node@v6
        with:
          node-version: 26
          check-latest: true
          package-manager-cache: false
      - name: Check that the tag matches the package's version
        run: |
          version=$(node --print 'require("./package.json").version')
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "::error::The tag is $GITHUB_REF_NAME, but package.json has version $version."
            exit 1
          fi
      - run: npm ci
      # npm accepts provenance only if the package names the repository that built it.
      - name: Add the repository to package.json
        run: npm pkg set repository.type=git "repository.url=git+$GITHUB_SERVER_URL/$GITHUB_REPOSITORY.git"
      # `npm stage` needs npm 11.15 or later.
      - name: Stage the release
        env:
          # Only the first release needs this secret. npm prefers trusted publishing once that is set up.
          NPM_TOKEN: ${{ secrets.NPM_TOKEN }}
        run: |
          registry=$(npm config get registry)
          if [ -n "$NPM_TOKEN" ]; then npm config set "${registry#https:}:_authToken" "$NPM_TOKEN"; fi
          npm pack --pack-destination "$RUNNER_TEMP"
          npm stage publish "$RUNNER_TEMP"/onecount-*.tgz --provenance --access public
