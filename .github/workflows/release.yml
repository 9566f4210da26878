# A tag vX.Y.Z builds the Debian packages, the archive and the image, and attaches them to a release with their checksums.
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
    runs-on: ubuntu-latest
    strategy:
      matrix:
        debian: [12, 13]
    container:
      image: debian:${{ matrix.debian }}
      options: --security-opt seccomp=unconfined  # the profile for the optimiser must include io_uring, which Docker forbids
    timeout-minutes: 90
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends git ca-certificates
      - uses: actions/checkout@v4
      - run: scripts/dev package
      - uses: actions/upload-artifact@v4
        with:
          name: debian-${{ matrix.debian }}
          path: build/package/*.deb
          if-no-files-found: error
      - if: matrix.debian == 12  # the oldest glibc
        uses: actions/upload-artifact@v4
        with:
          name: archive
          path: build/package/*.tar.gz
          if-no-files-found: error

  image:
    needs: packages
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with:
          name: debian-12
      - uses: actions/download-artifact@v4
        with:
          name: archive
          path: archive
      - name: Run the archive on a system without its packages
        run: |
          tar --extract --file archive/*.tar.gz --directory archive --strip-components 1
          archive/bin/ringside state check "file:$RUNNER_TEMP/state.db" --write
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
          name: image
          path: ringside-*.tar.gz
          if-no-files-found: error

  publish:
    needs: [packages, image]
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
