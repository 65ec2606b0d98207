# Publishes a version tag, such as v0.1.0: wheels to PyPI, and archives of both binaries to a GitHub release.
# docs/releasing.md lists what to set up first. This workflow has not run yet.
name: release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  build:
    strategy:
      matrix:
        include:
          # The binaries need the glibc of the system that builds them, so these are the oldest runners.
          - { platform: linux-x86_64, runner: ubuntu-22.04 }
          - { platform: linux-aarch64, runner: ubuntu-22.04-arm }
          - { platform: macos-arm64, runner: macos-15 }
          - { platform: macos-x86_64, runner: macos-15-intel }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 180
    # Do not set RUSTFLAGS, or use an action that does: it replaces the `--cfg madsim` of .cargo/config.toml.
    env:
      RUSTUP_TOOLCHAIN: "1.95"
      MACOSX_DEPLOYMENT_TARGET: "11.0"
      CARGO_PROFILE_DIST_STRIP: symbols
      ARCHIVE: trial-${{ github.ref_name }}-${{ matrix.platform }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.11"
      - name: Build the binaries
        run: |
          rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --component llvm-tools
          cargo build --profile dist --locked -p broker
          packaging/pgo
      - name: Check that the tag is the version of the workspace
        run: diff <(echo "trial ${GITHUB_REF_NAME#v}") <(target/dist/trial --version | cut -d' ' -f1,2)
      - name: Test the wheel
        run: packaging/python/test target/dist
      - name: Package
        run: |
          packaging/python/build target/dist dist
          mkdir "$ARCHIVE"
          cp target/dist/{broker,trial} LICENSE README.md "$ARCHIVE"
          tar -czf "dist/$ARCHIVE.tar.gz" "$ARCHIVE"
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.platform }}
          path: dist
          if-no-files-found: error

  pypi:
    needs: build
    runs-on: ubuntu-24.04
    environment: pypi
    permissions:
      id-token: write
    steps:
      - uses: actions/download-artifact@v5
        with:
          path: dist
          merge-multiple: true
      - name: Leave out the archives, which PyPI would take for source distributions
        run: rm dist/*.tar.gz
      - uses: pypa/gh-action-pypi-publish@release/v1

  github:
    needs: build
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v5
        with:
          merge-multiple: true
      - name: Create the release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          sha256sum -- *.tar.gz >SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --verify-tag --generate-notes ./*.tar.gz SHA256SUMS
