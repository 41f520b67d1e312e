name: Full tier

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  verify:
    strategy:
      fail-fast: false
      matrix:
        # A test of xtask compares this list with its own.
        shard:
          - default
          - lints
          - ci
          - faults
          - runtimes
          - services
          - clients
          - load
          - machines
          - operations
          - kubernetes
          - kubernetes-faults
          - cgroup-v2
          - rustdoc
          - jemalloc
          - logic
          - full-stack
          - service-loops
          - mutants-1
          - mutants-2
          - mutants-3
          - mutants-4
    runs-on: ubuntu-latest
    timeout-minutes: 90
    # The tests create namespaces, cgroups and containers, and start their own Docker daemon.
    container:
      image: rust:1.95-bookworm
      options: --privileged --init --volume /var/lib/docker --volume /tmp
    steps:
      - uses: actions/checkout@v4
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - uses: Swatinem/rust-cache@v2
        with:
          shared-key: dependencies
          save-if: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: bash .ci/run cargo xtask verify --shard ${{ matrix.shard }}
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: logs-${{ matrix.shard }}
          path: target/verify
