# Runs a script of .ci/ as root on Debian, whose packages it installs.
name: Script

on:
  workflow_call:
    inputs:
      script:
        required: true
        type: string

permissions:
  contents: read

jobs:
  script:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: buildpack-deps:bookworm
      # The tests create mount namespaces, and start Docker and Kubernetes. Those cannot keep their
      # layers on the container's own overlay file system, so they get volumes.
      options: --init --privileged --cgroupns=host --volume /cache --volume /tmp
    env:
      XDG_CACHE_HOME: /cache
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # The compatibility tests build each release from the history.
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26" # The pinned tools need a later patch than go.mod does.
          check-latest: true
          cache-dependency-path: "**/go.sum"
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      # The runner mounts its own engine's socket. The tests need an engine in this container, and start
      # one if none answers. In env, DOCKER_HOST would also redirect the runner's own `docker exec`.
      - run: |
          export DOCKER_HOST=unix:///tmp/no-docker.sock
          bash -c "$SCRIPT"
        env:
          SCRIPT: ${{ inputs.script }}
