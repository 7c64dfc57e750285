# Runs each part of scripts/test --ci as a job of its own. The list of parts comes from scripts/test, so that it cannot drift.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
    inputs:
      selection:
        description: The option of scripts/test that selects the parts
        type: string
        required: true

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

defaults:
  run:
    shell: bash

jobs:
  list:
    runs-on: ubuntu-latest
    outputs:
      parts: ${{ steps.list.outputs.parts }}
    steps:
      - uses: actions/checkout@v4
      - id: list
        env:
          SELECTION: ${{ inputs.selection || '--ci' }}
        run: |
          parts=$(scripts/test "$SELECTION" --dry-run)
          jq --null-input --raw-output --arg parts "$parts" '"parts=\($parts | split("\n"))"' >>"$GITHUB_OUTPUT"

  test:
    needs: list
    name: ${{ matrix.part }} ${{ matrix.postgres }}
    strategy:
      fail-fast: false
      matrix:
        # These jobs use Debian's PostgreSQL 15, and the included ones use conda-forge's versions.
        part: ${{ fromJSON(needs.list.outputs.parts) }}
        postgres: [""]
        include:
          - { part: postgres, postgres: "16" }
          - { part: postgres, postgres: "17" }
          - { part: postgres, postgres: "18" }
    runs-on: ubuntu-latest
    # GitHub ends a job after six hours, without running the step that saves the logs.
    timeout-minutes: ${{ inputs.selection == '--all' && 350 || 120 }}
    container:
      image: debian:12
      # Tests kill servers, whose children need an init process to reap them. They also mount disks and create namespaces.
      options: --init --privileged --shm-size 2g
    env:
      FEDERATED_POSTGRES_VERSIONS: ${{ matrix.postgres }}
    steps:
      # Without git, the checkout would be an archive that has no history.
      - name: Install git
        run: |
          apt-get -qq update
          apt-get -qq install -y --no-install-recommends bzip2 ca-certificates git procps python3 zstd
          git config --global --add safe.directory '*'
      - uses: actions/checkout@v4
        with:
          # The released versions are built from the history.
          fetch-depth: 0
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
          generate-run-shell: false
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - uses: actions/cache@v4
        with:
          path: |
            ~/.cache/ccache
            ~/.cache/federated/releases
          key: build-${{ matrix.part }}-${{ matrix.postgres }}-${{ github.sha }}
          restore-keys: build-${{ matrix.part }}-${{ matrix.postgres }}-
      # Without this the tests would use their stand-in. It is not on the PATH, because some tests need its absence.
      - name: Install PostgREST
        run: |
          python3 -I python/federated/_local/fed_serve/postgrest.py http/postgrest-release.conf /opt
          echo POSTGREST=/opt/postgrest >>"$GITHUB_ENV"
        env:
          XDG_CACHE_HOME: /var/cache
      - name: Test
        env:
          PART: ${{ matrix.part }}
        run: scripts/test --only "$PART"
      - if: failure() || cancelled()
        uses: actions/upload-artifact@v4
        with:
          name: logs-${{ matrix.part }}${{ matrix.postgres }}
          path: /tmp/federated-test-*/logs
