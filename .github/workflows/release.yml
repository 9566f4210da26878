# A tag vX.Y.Z builds the packages and the image for x86-64 and arm64, and attaches them to a release with their checksums.
#
# It also uploads them to each registry for which the repository has credentials, and skips the others:
#   PyPI       the secret PYPI_TOKEN
#   npm        the secret NPM_TOKEN
#   an image   the variable IMAGE (REGISTRY/OWNER/NAME), and the secrets IMAGE_USER and IMAGE_TOKEN
name: release
on:
  push:
    tags: ['v*']
permissions:
  contents: read
jobs:
  version:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
      - run: scripts/lib/release_notes "$GITHUB_REF_NAME"

  packages:
    needs: version
    runs-on: ${{ matrix.arch == 'arm64' && 'ubuntu-24.04-arm' || 'ubuntu-latest' }}  # native, as the optimiser's profile needs a real run
    strategy:
      matrix:
        debian: [12, 13]
        arch: [amd64, arm64]
    container:
      image: debian:${{ matrix.debian }}
      options: --security-opt seccomp=unconfined  # the profile for the optimiser must include io_uring, which Docker forbids
    timeout-minutes: 90
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends git ca-certificates
      - uses: actions/checkout@v4
      - run: scripts/dev package
        env:
          PUBLISHES_TO_NPM: ${{ secrets.NPM_TOKEN != '' }}
      - uses: actions/upload-artifact@v4
        with:
          name: debian-${{ matrix.debian }}-${{ matrix.arch }}
          path: build/package/*.deb
          if-no-files-found: error
      - if: matrix.debian == 12  # the oldest glibc
        uses: actions/upload-artifact@v4
        with:
          name: portable-${{ matrix.arch }}
          path: |
            build/package/*.tar.gz
            build/package/*.whl
            build/package/ringside-bin-linux-*.tgz
          if-no-files-found: error
      - if: matrix.debian == 12 && matrix.arch == 'amd64'  # the same for both processors
        uses: actions/upload-artifact@v4
        with:
          name: npm-command
          path: build/package/ringside-bin-[0-9]*.tgz
          if-no-files-found: error

  libraries:
    needs: version
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
      - run: |
          pipx run build --outdir libraries proto/clients/python
          npm pack --pack-destination libraries ./proto/clients/javascript
      - uses: actions/upload-artifact@v4
        with:
          name: libraries
          path: libraries
          if-no-files-found: error

  image:
    needs: packages
    runs-on: ${{ matrix.arch == 'arm64' && 'ubuntu-24.04-arm' || 'ubuntu-latest' }}
    strategy:
      matrix:
        arch: [amd64, arm64]
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with:
          name: debian-12-${{ matrix.arch }}
      - uses: actions/download-artifact@v4
        with:
          name: portable-${{ matrix.arch }}
          path: archive
      - name: Run the archive and the wheel on a system without their packages
        run: |
          tar --extract --file archive/*.tar.gz --directory archive --strip-components 1
          archive/bin/ringside state check "file:$RUNNER_TEMP/state.db" --write
          pipx run --spec archive/*.whl ringside state check "file:$RUNNER_TEMP/state.db" --write
      - name: Build the image with the binary of the package
        run: |
          version=${GITHUB_REF_NAME#v}
          dpkg-deb --extract ./*.deb package
          docker build --build-arg BINARY=package/usr/bin/ringside --tag "ringside:$version" .
          test "$(docker run --rm "ringside:$version" version)" = "ringside $version"
          docker save --output "ringside-$version-image-$(uname -m).tar" "ringside:$version"
          gzip ringside-*.tar
      - uses: actions/upload-artifact@v4
        with:
          name: image-${{ matrix.arch }}
          path: ringside-*.tar.gz
          if-no-files-found: error

  publish:
    needs: [packages, libraries, image]
    runs-on: ubuntu-latest
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with:
          path: files
          merge-multiple: true
      - run: sha256sum ringside* >SHA256SUMS
        working-directory: files
      - run: |
          scripts/lib/release_notes "$GITHUB_REF_NAME" >notes.md
          gh release create "$GITHUB_REF_NAME" files/* --verify-tag --title "ringside ${GITHUB_REF_NAME#v}" --notes-file notes.md
        env:
          GH_TOKEN: ${{ github.token }}

  registries:
    needs: publish
    runs-on: ubuntu-latest
    strategy:
      fail-fast: false
      matrix:
        registry: [pypi, npm, image]
    steps:
      - uses: actions/download-artifact@v4
        with:
          merge-multiple: true
      - if: matrix.registry == 'pypi'
        run: |
          [ -n "$TWINE_PASSWORD" ] || { echo "::notice::PYPI_TOKEN is not set, so nothing was uploaded to PyPI"; exit 0; }
          pipx run twine upload --non-interactive --skip-existing ./*.whl ringside_sdk-*.tar.gz
        env:
          TWINE_USERNAME: __token__
          TWINE_PASSWORD: ${{ secrets.PYPI_TOKEN }}
      - if: matrix.registry == 'npm'
        run: |
          [ -n "$NPM_TOKEN" ] || { echo "::notice::NPM_TOKEN is not set, so nothing was uploaded to npm"; exit 0; }
          registry=$(npm config get registry)
          npm config set "${registry#https:}:_authToken" "$NPM_TOKEN"
          version=${GITHUB_REF_NAME#v}
          # The command comes after the binaries that it depends on. A rerun skips what is already there.
          for name in ringside-bin-linux-x64 ringside-bin-linux-arm64 ringside-bin ringside-sdk; do
            [ -n "$(npm view "$name@$version" version 2>/dev/null)" ] || npm publish "./$name-$version.tgz"
          done
        env:
          NPM_TOKEN: ${{ secrets.NPM_TOKEN }}
      - if: matrix.registry == 'image'
        run: |
          [ -n "$IMAGE_TOKEN" ] || { echo "::notice::IMAGE_TOKEN is not set, so no image was pushed"; exit 0; }
          docker login "${IMAGE%%/*}" --username "$IMAGE_USER" --password-stdin <<<"$IMAGE_TOKEN"
          version=${GITHUB_REF_NAME#v}
          for machine in x86_64 aarch64; do
            docker load --input "ringside-$version-image-$machine.tar.gz"
            docker tag "ringside:$version" "$IMAGE:$version-$machine"
            docker push "$IMAGE:$version-$machine"
          done
          docker buildx imagetools create --tag "$IMAGE:$version" "$IMAGE:$version-x86_64" "$IMAGE:$version-aarch64"
        env:
          IMAGE: ${{ vars.IMAGE }}
          IMAGE_USER: ${{ secrets.IMAGE_USER }}
          IMAGE_TOKEN: ${{ secrets.IMAGE_TOKEN }}
