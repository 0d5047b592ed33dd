# Publishes both packages and the image for a tag such as v0.15.0. docs/internals/releasing.md lists its settings.
name: Release
on:
  push:
    tags: ['v[0-9]+.[0-9]+.[0-9]+']

permissions:
  contents: read

jobs:
  check:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v7
      - name: Check the tag and the settings before anything is published
        env:
          IS_CONFIGURED: ${{ vars.IMAGE_REGISTRY != '' && vars.IMAGE_NAME != '' && vars.REGISTRY_USER != '' && secrets.REGISTRY_TOKEN != '' }}
        run: |
          version=$(jq --raw-output .version package.json)
          [[ $GITHUB_REF_NAME == "v$version" ]] || { echo "::error::package.json has version $version"; exit 1; }
          [[ $IS_CONFIGURED == true ]] || { echo "::error::Set the variables and secrets in docs/internals/releasing.md"; exit 1; }

  test:
    needs: check
    uses: ./.github/workflows/test.yml

  all:
    needs: check
    uses: ./.github/workflows/all.yml

  # The build runs the code of many dependencies, so it is a separate job without permission to publish.
  pack:
    needs: [test, all]
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-node@v7
        with:
          node-version: '26'
          package-manager-cache: false
      - run: npm ci
      - name: Name this repository in the packages, as provenance requires
        run: npm pkg set repository.type=git "repository.url=git+$GITHUB_SERVER_URL/$GITHUB_REPOSITORY.git"
      - run: npm run pack:all -- packages --scope "$NPM_SCOPE"
        env:
          NPM_SCOPE: ${{ vars.NPM_SCOPE }}
      - uses: actions/upload-artifact@v7
        with:
          name: packages
          path: packages

  publish:
    needs: pack
    runs-on: ubuntu-latest
    permissions:
      # npm exchanges this job's identity for a short-lived token (trusted publishing).
      id-token: write
    strategy:
      # Each package can be retried alone, because a version cannot be published twice.
      fail-fast: false
      matrix:
        package: [quorate, quorate-client]
    steps:
      - uses: actions/setup-node@v7
        with:
          node-version: '26'
          package-manager-cache: false
      - uses: actions/download-artifact@v8
        with:
          name: packages
      - name: Publish ${{ matrix.package }}
        env:
          PACKAGE: ${{ matrix.package }}
        # The name of a tarball starts with its scope, if it has one.
        run: npm publish --provenance --access public ./*"$PACKAGE-${GITHUB_REF_NAME#v}.tgz"

  image:
    needs: [test, all]
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v7
      - uses: docker/setup-qemu-action@v4
      - uses: docker/setup-buildx-action@v4
      - uses: docker/login-action@v4
        with:
          registry: ${{ vars.IMAGE_REGISTRY }}
          username: ${{ vars.REGISTRY_USER }}
          password: ${{ secrets.REGISTRY_TOKEN }}
      - env:
          IMAGE: ${{ vars.IMAGE_REGISTRY }}/${{ vars.IMAGE_NAME }}
        run: docker buildx build --platform linux/amd64,linux/arm64 --push --tag "$IMAGE:${GITHUB_REF_NAME#v}" .
