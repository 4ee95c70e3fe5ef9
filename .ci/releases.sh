# shellcheck shell=bash
# Finds and builds the last release. Sourced by .ci/run and .ci/unit.
# shellcheck disable=SC2154

# releases prints the version and the commit of each release, the oldest first.
releases() {
  awk '$1 == "|" && $2 ~ /^[0-9]+\.[0-9.]+$/ && $3 == "|" { print $2, $4 }' docs/reference/stored-formats.md
}

last_release() { releases | awk 'END { print $2 }'; }

# build_release COMMIT builds the program of a release from the git history, unless that has been done.
build_release() {
  local program=$tools/bin/trellis-$1
  [ ! -x "$program" ] || return 0
  rm -rf "$scratch/release" && mkdir "$scratch/release" && git archive "$1" | tar -x -C "$scratch/release" &&
    go build -C "$scratch/release" -trimpath -ldflags=-w -o "$program" ./cmd/trellis && rm -rf "$scratch/release"
}

# build_released_package FOLDER builds the deb package of the last release, unless that has been done.
build_released_package() {
  local version commit
  [ ! -e "$1/SHA256SUMS" ] || return 0
  read -r version commit < <(releases | tail -n 1)
  git clone --quiet --no-checkout . "$scratch/release" && git -C "$scratch/release" checkout --quiet "$commit" &&
    GOGC=$compiler_gc go run -C "$scratch/release" -trimpath ./deploy/release -o "$1" -version "$version.0" \
      -platforms host -formats deb
}

# with_last_release COMMAND... runs tests that get the program of the last release in TRELLIS_TEST_RELEASED.
with_last_release() {
  local commit
  commit=$(last_release)
  git cat-file -e "$commit" || { echo "this clone lacks the last release; run: git fetch --unshallow"; return 1; }
  build_release "$commit" || return 1
  local -x TRELLIS_TEST_RELEASED=$tools/bin/trellis-$commit
  "$@"
}
