name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/test.yml

  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      image: rust:1.95-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$PWD"
      - run: rustup target add {x86_64,aarch64}-{unknown-linux-musl,apple-darwin}
        shell: bash
      # A release compiles everything from source, so this only restores downloads.
      - uses: actions/cache@v5
        with:
          path: /usr/local/cargo/registry/cache
          key: downloads-${{ hashFiles('Cargo.lock') }}
      - run: .ci/packages
      - run: .ci/release
        env:
          TIDINGS_TAG: ${{ github.ref_name }}
      - uses: actions/upload-artifact@v6
        with:
          name: release-files
          path: target/release-files
          if-no-files-found: error

  # A maintainer reviews the draft, and then publishes it.
  draft:
    needs: [test, build]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v7
        with:
          name: release-files
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "Each archive contains the changelog." ./*
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
