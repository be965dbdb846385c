name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

env:
  # In a container, the checkout belongs to another user than root, and git would refuse to read it.
  GIT_CONFIG_COUNT: 1
  GIT_CONFIG_KEY_0: safe.directory
  GIT_CONFIG_VALUE_0: "*"

jobs:
  check-all:
    runs-on: ubuntu-24.04
    timeout-minutes: 300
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
          # The tests of upgrades build the last release from its commit.
          fetch-depth: 0
      - uses: mamba-org/setup-micromamba@f457c30a868e4760d3a6fcea5f25dc655b8edf39 # v3.2.1
        with:
          init-shell: none
      - run: make check-all
