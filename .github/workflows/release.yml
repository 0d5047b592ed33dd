# Publishes both packages and the image for a tag such as v0.7.0. CONTRIBUTING.md lists the variables and secrets.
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
      - uses: actions/checkout@v4
      - name: Check the tag and the settings before anything is published
        env:
          IS_CONFIGURED: ${{ vars.IMAGE_REGISTRY != '' && vars.IMAGE_NAME != '' && vars.REGISTRY_USER != '' && secrets.REGISTRY_TOKEN != '' && secrets.NPM_TOKEN != '' }}
        run: |
          version=$(jq --raw-output .version package.json)
          [[ $GITHUB_REF_NAME == "v$version" ]] || { echo "::error::package.json has version $version"; exit 1; }
          [[ $IS_CONFIGURED == true ]] || { echo "::error::Set the variables and secrets in CONTRIBUTING.md"; exit 1; }

  test:
    needs: check
    uses: ./.github/workflows/test.yml

  packages:
    needs: test
    runs-on: ubuntu-latest
    strategy:
      # Each package can be retried alone, because a version cannot be published twice.
      fail-fast: false
      matrix:
        package: [quorate, quorate-client]
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with:
          node-version: '24'
      - run: npm ci
      - run: npm run pack:all
      - name: Publish ${{ matrix.package }}
        env:
          NPM_TOKEN: ${{ secrets.NPM_TOKEN }}
          PACKAGE: ${{ matrix.package }}
        run: |
          registry=$(npm config get registry)
          npm config set "${registry#*:}:_authToken" "$NPM_TOKEN"
          npm publish "./$PACKAGE-${GITHUB_REF_NAME#v}.tgz"

  image:
    needs: test
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
      - uses: docker/setup-qemu-action@v3
      - uses: docker/setup-buildx-action@v3
      - uses: docker/login-action@v3
        with:
          registry: ${{ vars.IMAGE_REGISTRY }}
          username: ${{ vars.REGISTRY_USER }}
          password: ${{ secrets.REGISTRY_TOKEN }}
      - env:
          IMAGE: ${{ vars.IMAGE_REGISTRY }}/${{ vars.IMAGE_NAME }}
        run: docker buildx build --platform linux/amd64,linux/arm64 --push --tag "$IMAGE:${GITHUB_REF_NAME#v}" .
