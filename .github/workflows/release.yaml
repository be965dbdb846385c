# See docs/develop/release.md.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

concurrency:
  group: release-${{ github.ref }}

env:
  TAG: ${{ github.ref_name }}
  REPOSITORY_URL: ${{ github.server_url }}/${{ github.repository }}
  # In a container, the checkout belongs to another user than root, and git would refuse to read it.
  GIT_CONFIG_COUNT: 1
  GIT_CONFIG_KEY_0: safe.directory
  GIT_CONFIG_VALUE_0: "*"

jobs:
  gate:
    uses: ./.github/workflows/gate.yaml

  # Each architecture has its own machine, because the replica is linked with Debian's RocksDB.
  package:
    strategy:
      matrix:
        include:
          - {architecture: amd64, runner: ubuntu-24.04}
          - {architecture: arm64, runner: ubuntu-24.04-arm}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    container:
      # Debian 12. The tests make namespaces, loop devices and overlay mounts, and the last need a real file system.
      image: rust:1.100-bookworm
      # In a cgroup namespace of its own, the container could not give controllers to the groups that the tests make.
      options: --privileged --init --cgroupns=host
      volumes: [/dev:/dev, /tmp]
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@f457c30a868e4760d3a6fcea5f25dc655b8edf39 # v3.2.1
        with:
          init-shell: none
      - run: make release-check
      - run: make package
      - run: make package-test
      - uses: actions/upload-artifact@cf430e030ddbb5b0abf93d22962f4752f3646cd9 # v7.0.2
        with:
          name: ${{ matrix.architecture }}
          path: dist
          if-no-files-found: error
          retention-days: 7

  # Only this job can write, and it compiles nothing.
  publish:
    needs: [gate, package]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    container: rust:1.100-bookworm
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@f457c30a868e4760d3a6fcea5f25dc655b8edf39 # v3.2.1
        with:
          init-shell: none
      # Writes dist/amd64 and dist/arm64.
      - uses: actions/download-artifact@9000827ccba6bdab643e8b6fd33ac0654aef8333 # v8.0.2
        with:
          path: dist
      - run: make release
      - run: make publish
        env:
          REGISTRY: ghcr.io/${{ github.repository_owner }}
          REGISTRY_USER: ${{ github.actor }}
          REGISTRY_PASSWORD: ${{ github.token }}
          GH_TOKEN: ${{ github.token }}
