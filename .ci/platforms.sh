# shellcheck shell=bash
# Runs test/process/platforms on windows/amd64 under Wine and on linux/arm64 under qemu-user, and installs the Helm
# chart on Kubernetes, the compose file under Docker, and the deb package in a virtual machine. That needs root on
# Debian for amd64, and micromamba. Sourced by .ci/unit.
# shellcheck disable=SC2154

readonly wine_root=$tools/wine windows_go=$tools/go-windows control_plane=$tools/kubernetes
readonly node_script=$PWD/test/process/deploy/testdata/node/node.sh node_tools=$tools/pods

# Go programs need a later Wine than Debian 12 has. These are the packages of Debian 13 that console programs use.
readonly wine_packages=(wine64 libwine libc6 libgcc-s1 libunwind8 liblzma5 libz-mingw-w64)

# download_from_debian_13 FOLDER PACKAGE... uses the mirror that apt is set up with, and leaves apt's own state alone.
download_from_debian_13() {
  local folder=$1 mirror options
  shift
  # shellcheck disable=SC2016 # apt expands it
  mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
  [ -n "$mirror" ] || { echo "apt knows no mirror of Debian; run apt-get update"; return 1; }
  mkdir -p "$folder/lists/partial" || return 1
  echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror trixie main" >"$folder/sources.list"
  options=(-qq -o Dir::State="$folder" -o Dir::Cache="$folder" -o Dir::Etc::SourceList="$folder/sources.list"
    -o Dir::Etc::SourceParts=- -o APT::Sandbox::User=root)
  apt-get "${options[@]}" update && (cd "$folder" && apt-get "${options[@]}" download "$@")
}

# add_zlib_to_wine stands in for the package's own script, which does not run here. The certificate store needs zlib in
# system32, and Wine puts a library there only if it has Wine's signature after its DOS header.
add_zlib_to_wine() {
  local library=$wine_root/usr/lib/x86_64-linux-gnu/wine/x86_64-windows/zlib1.dll
  cp "$wine_root/usr/x86_64-w64-mingw32/lib/zlib1.dll" "$library" &&
    printf 'Wine builtin DLL\0' | dd of="$library" bs=1 seek=64 conv=notrunc status=none
}

# install_wine unpacks Wine into a folder that serves as its root.
install_wine() {
  local package downloads=$wine_root/downloads
  ! wine_is_current || return 0
  rm -rf "$wine_root"
  download_from_debian_13 "$downloads" "${wine_packages[@]}" || return 1
  for package in "$downloads"/*.deb; do
    dpkg-deb --extract "$package" "$wine_root" || return 1
  done
  add_zlib_to_wine &&
    ln -s usr/lib usr/lib64 "$wine_root/" && mkdir "$wine_root"/{dev,proc,tmp,root,programs,source,go,cache} &&
    rm -rf "$downloads" && wine_recipe >"$wine_root/installed"
}

wine_recipe() { echo "${wine_packages[*]}" && declare -f install_wine add_zlib_to_wine; }

wine_is_current() { [ "$(cat "$wine_root/installed" 2>/dev/null)" = "$(wine_recipe)" ]; }

# install_windows_go makes a GOROOT for Windows from the sources of the installed Go, for "trellis plugin build".
install_windows_go() {
  local root
  root=$(go env GOROOT) || return 1
  ! cmp -s "$root/VERSION" "$windows_go/VERSION" || return 0
  rm -rf "$windows_go" && mkdir -p "$windows_go/pkg" &&
    cp -RL "$root/src" "$root/lib" "$root/go.env" "$windows_go/" && cp -RL "$root/pkg/include" "$windows_go/pkg/" &&
    build_for windows/amd64 -o "$windows_go/bin/" cmd/go &&
    build_for windows/amd64 -o "$windows_go/pkg/tool/windows_amd64/" cmd/asm cmd/compile cmd/link &&
    cp "$root/VERSION" "$windows_go/"
}

install_control_plane() {
  local packages=(kubernetes-server=1.34.3 kubernetes-client=1.34.3 etcd=3.4.16)
  [ "$(cat "$control_plane/installed" 2>/dev/null)" != "${packages[*]}" ] || return 0
  rm -rf "$control_plane"
  micromamba create -q -y -p "$control_plane" -c conda-forge "${packages[@]}" &&
    echo "${packages[*]}" >"$control_plane/installed"
}

# install_virtual_machine makes the disk that the unit vm copies, unless this version of the script has made it.
install_virtual_machine() {
  local script=test/process/deploy/testdata/vm.sh
  ! cmp -s $script "$tools/vm/built-by" || return 0
  [ "$(id -u)" = 0 ] || { echo "this unit needs root, for mmdebstrap"; return 1; }
  { apt-get update -qq && VM=$tools/vm $script build postgresql nats-server; } >"$logs/vm.log" 2>&1 ||
    { tail -n 5 "$logs/vm.log"; return 1; }
  cp $script "$tools/vm/built-by"
}

# install_node_tools downloads Kubernetes and Docker, unless this version of the script has, or they cannot run here.
install_node_tools() {
  "$node_script" check >/dev/null || return 0
  ! cmp -s "$node_script" "$node_tools/installed-by" || return 0
  present micromamba || return 0
  rm -rf "$node_tools"
  { apt-get update -qq && "$node_script" install "$node_tools"; } >"$logs/node.log" 2>&1 ||
    { tail -n 5 "$logs/node.log"; return 1; }
  cp "$node_script" "$node_tools/installed-by"
}

# This also fetches the package lists in which download_from_debian_13 finds the mirror.
install_emulation_packages() {
  [ "$(id -u)" = 0 ] || { echo "this unit needs root, for apt-get, mounts and chroot"; return 1; }
  if present qemu-aarch64 && present ip && wine_is_current; then return 0; fi
  { apt-get update -qq && apt-get install -y -qq --no-install-recommends qemu-user iproute2; } >"$logs/apt.log" 2>&1 ||
    { tail -n 5 "$logs/apt.log"; return 1; }
}

# build_for PLATFORM ARGUMENT... is go build for another platform.
build_for() {
  local platform=$1
  shift
  GOGC=$compiler_gc GOOS=${platform%/*} GOARCH=${platform#*/} go build -pgo=off -ldflags=-w "$@"
}

# in_wine PACKAGE ARGUMENT... runs the tests of a package that have been compiled into $scratch/windows.
in_wine() {
  local package=$1
  shift
  timeout 30m unshare --mount --net --pid --fork --kill-child \
    bash .ci/wine.sh "$wine_root" "$scratch/windows" "$windows_go" "$(go env GOCACHE)" "$package" "$@"
}

test_windows() {
  local failed=0
  build_for windows/amd64 -o "$scratch/windows/" ./cmd/trellis &&
    GOGC=$compiler_gc GOOS=windows GOARCH=amd64 go test -c -tags integration -vet=off -ldflags=-w \
      -o "$scratch/windows/" ./core/certs ./internal/base/namedsignal ./cmd/program ./test/process/platforms || return 1
  in_wine core/certs -test.run Store || failed=1
  in_wine internal/base/namedsignal || failed=1
  in_wine cmd/program -test.run '^TestService' || failed=1
  in_wine test/process/platforms || failed=1
  return $failed
}

# Only the program under test is for arm64. The tests, and the plugin that they build, are for this machine.
test_arm64() {
  local folder=$scratch/arm64
  build_for linux/arm64 -o "$folder/" ./cmd/trellis || return 1
  printf '#!/usr/bin/env bash\nexec qemu-aarch64 %q "$@"\n' "$folder/trellis" >"$folder/emulated" &&
    chmod +x "$folder/emulated" &&
    TRELLIS_TEST_BINARY=$folder/emulated go_test ./test/process/platforms -skip Chart
}

# The chart of the last release is installed, and upgraded to this one.
test_chart() {
  local released=$scratch/released-chart
  mkdir "$released" &&
    git archive "$(last_release):deploy/helm/trellis" | tar -x -C "$released" &&
    PATH=$control_plane/bin:$PATH TRELLIS_TEST_RELEASED_CHART=$released \
      go_test ./test/process/platforms -run Chart
}

# The package of the last release is installed, and upgraded to this one.
test_virtual_machine() {
  local released
  released=$tools/packages/$(last_release)
  build_released_package "$released" &&
    TRELLIS_TEST_VM=$tools/vm TRELLIS_TEST_RELEASED_PACKAGE=$released time_limit=45m \
      go_test ./test/process/deploy -run 'VirtualMachine|Lintian'
}

# in_node ENGINE ARGUMENT... runs tests of test/process/deploy beside Kubernetes or Docker, which live only as long.
in_node() {
  time_limit=45m go_test ./test/process/deploy -exec "'$node_script' run '$node_tools' $1" "${@:2}"
}

# test_pods makes the image from TRELLIS_TEST_BINARY if that is set. The last release is installed too, and
# upgraded to this one.
test_pods() {
  local reason commit failed=0
  reason=$("$node_script" check 2>&1) || { echo "*** NOT TESTED: pods and containers: $reason"; return 0; }
  cmp -s "$node_script" "$node_tools/installed-by" ||
    { echo "*** NOT TESTED: pods and containers: micromamba is missing"; return 0; }
  local -x TRELLIS_TEST_BINARY=${TRELLIS_TEST_BINARY-} TRELLIS_TEST_RELEASED_CHART=$scratch/released-chart
  if [ -z "$TRELLIS_TEST_BINARY" ]; then
    TRELLIS_TEST_BINARY=$scratch/trellis
    go build -ldflags=-w -o "$TRELLIS_TEST_BINARY" ./cmd/trellis || return 1
  fi
  commit=$(last_release)
  mkdir "$TRELLIS_TEST_RELEASED_CHART" &&
    git archive "$commit:deploy/helm/trellis" | tar -x -C "$TRELLIS_TEST_RELEASED_CHART" && build_release "$commit" ||
    return 1
  TRELLIS_TEST_RELEASED=$tools/bin/trellis-$commit in_node kubernetes -run '^TestPods' || failed=1
  in_node docker -run '^TestDocker[A-Z]' || failed=1
  grep -o 'MEASURED: [^"\\]*' "$logs/tests.json"
  return $failed
}
