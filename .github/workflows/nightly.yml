# Runs scripts/test --all. Each part is a job of its own, because together they could exceed GitHub's limit of six hours.
name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  all:
    uses: ./.github/workflows/ci.yml
    with:
      selection: --all
