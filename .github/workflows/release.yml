# Checks, packages and publishes the commit of a tag vVERSION. See docs/contributing/build-and-test.md.
name: Release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

jobs:
  check:
    runs-on: ubuntu-24.04
    container:
      image: rust:1.100-bookworm
      # The tests create namespaces and cgroups, and mount overlays, whose upper directory cannot be on an overlay.
      options: --privileged --init --cgroupns host --volume /tmp --volume /var/tmp --volume /var/lib/shoal
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Compare the tag with the version
        run: |
          version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml)
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "::error::tag $GITHUB_REF_NAME does not match Cargo.toml: tag v$version, or change the version"
            exit 1
          fi
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: git config --system safe.directory "$GITHUB_WORKSPACE"
      - run: rustup component add clippy rustfmt
      - run: deploy/check

  package:
    needs: check
    runs-on: ubuntu-24.04
    container: rust:1.100-bookworm
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: git config --system safe.directory "$GITHUB_WORKSPACE"
      - name: Install the arm64 libraries
        run: |
          rustup target add aarch64-unknown-linux-gnu
          dpkg --add-architecture arm64
          apt-get update
          apt-get install -y --no-install-recommends libseccomp2:arm64 libgcc-s1:arm64
      - run: cargo fetch --locked
      # Without --version: X.Y.Z would sort before the packages of earlier commits, X.Y.Z.TIME.gCOMMIT.
      - run: deploy/package --arch amd64
      - run: deploy/package --arch arm64
      - uses: actions/upload-artifact@v6
        with:
          name: packages
          path: target/packages
          if-no-files-found: error

  # A separate job, so that no build script runs with a token that can write.
  publish:
    needs: package
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v7
        with:
          name: packages
      - run: sha256sum --check SHA256SUMS
      - name: Create the release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          tag=$GITHUB_REF_NAME
          url=$GITHUB_SERVER_URL/$GH_REPO/releases/download/$tag
          docs=$GITHUB_SERVER_URL/$GH_REPO/blob/$tag/docs/reference
          gh release create "$tag" ./* --verify-tag --title "Shoal ${tag#v}" --notes-file - <<NOTES
          Install as root:

              curl -fsSL $url/install.sh | sh -s $url

          See the [tested systems]($docs/install.md#requirements) and the [upgrade notes]($docs/install.md#upgrade).
          NOTES
