# The same command as everywhere else; the containers are the systems the project is built for.
name: ci
on:
  push:
    branches: [main]
  pull_request:
jobs:
  test:
    runs-on: ubuntu-latest
    strategy:
      fail-fast: false
      matrix:
        include:
          - {debian: 12, command: '.ci/run --base "$(git merge-base "$BASE" HEAD || echo HEAD)"'}  # a first or forced push has no base
          - {debian: 13, command: scripts/bootstrap all && PATH=$(scripts/lib/toolchain.py all) scripts/test --slow}  # with all packages, since CI refuses skips
    container:
      image: debian:${{ matrix.debian }}
      options: --privileged  # the scenarios make network namespaces; without it they are skipped
    timeout-minutes: 90
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends git ca-certificates
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0  # the changed paths choose the tests
      - run: git config --global --add safe.directory "$PWD"
      - uses: actions/cache@v4
        with:
          path: ~/.cache/ccache
          key: ccache-${{ matrix.debian }}-${{ github.sha }}
          restore-keys: ccache-${{ matrix.debian }}-
      - run: ${{ matrix.command }}
        env:
          CCACHE_COMPILERCHECK: '%compiler% -v'  # every job installs the compiler again, which changes its modification time
          BASE: ${{ github.event.pull_request.base.sha || github.event.before }}
