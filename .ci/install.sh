# shellcheck shell=bash
# Installs the groups of tools that .ci/units names. Sourced by .ci/unit.
# shellcheck disable=SC2154

readonly staticcheck_version=v0.8.2 natscli_version=v0.5.0 nsc_version=v2.16.0 nats_top_version=v0.6.4

# The latest Rust for which conda-forge has the target wasm32-unknown-unknown.
readonly wasm_rust_version=1.96.0

# system_packages GROUP lists Debian packages. Each line starts with a program or a path pattern that shows they are
# installed, and the lowest version of that program that the checks accept. Files have "-"; Debian ties them to a
# program above. A line without packages names a toolchain that Debian 12 has only in an older version, so the machine
# must have it.
system_packages() {
  sed -n "s/^$1  *//p" <<'LIST'
cc        cc 16
python    python3 3.15
rust      cargo 1.100
rust      rustc 1.100
node      node 26
cli       curl 7.88 curl
cli       fish 3.6 fish
cli       git 2.30 git
cli       ip 5 iproute2
cli       logrotate 3.21 logrotate
cli       make 4.3 make
cli       openssl 3.0 openssl
cli       patch 2.7 patch
cli       ps 3.3 procps
cli       zsh 5.9 zsh
sql       mariadbd 10.11 mariadb-server
sql       /usr/lib/postgresql/*/bin/initdb 15 postgresql
db        pgbouncer 1.18 pgbouncer
proxies   haproxy 2.6 haproxy
proxies   nginx 1.22 nginx
ldap      slapd 2.5 slapd
mqtt      mosquitto 2.0 mosquitto
mqtt      mosquitto_pub 2.0 mosquitto-clients
interop   chromium 120 chromium
interop   nginx 1.22 nginx
interop   /usr/include/nats/nats.h - libnats-dev
deploy    docker-registry 2.8 docker-registry
deploy    rpm 4.18 rpm
deploy    systemd-analyze 252 systemd
vm        lintian 2.116 lintian
vm        mmdebstrap 1.3 mmdebstrap
vm        qemu-system-x86_64 7.2 qemu-system-x86
vm        /usr/sbin/mke2fs - e2fsprogs
wasm      clang 14 clang
wasm      wasm-ld 14 lld
wasm      /usr/lib/llvm-14/lib/clang/*/lib/wasi - libclang-rt-14-dev-wasm32
wasm      /usr/lib/wasm32-wasi - wasi-libc
java      javac 25
java      mvn 3.10
LIST
}

present() {
  case $1 in
    /*) compgen -G "$1" >/dev/null ;;
    *) command -v "$1" >/dev/null ;;
  esac
}

# version_of PROGRAM prints the first number in what a program says about its version.
version_of() {
  case ${1##*/} in
    ip) "$1" -V | sed 's/iproute2-//g' ;;
    mosquitto | mosquitto_pub) "$1" --help | grep ' version [0-9]' ;;
    cc) "$1" -dumpversion ;;
    haproxy | nginx) "$1" -v ;;
    openssl) "$1" version ;;
    slapd) "$1" -VV ;;
    *) "$1" --version 2>/dev/null ;;
  esac 2>&1 | grep -oE '[0-9]+(\.[0-9]+)*' | sed -n 1p
}

# at_least VERSION MINIMUM fails for an empty version too.
at_least() { [ -n "$1" ] && printf '%s\n' "$2" "$1" | sort -C -V; }

# require_version PROGRAM MINIMUM accepts a missing program, since the tests that need it say NOT TESTED. Of the
# programs that a path pattern matches, it checks the last.
require_version() {
  local program version
  present "$1" || return 0
  program=$(command -v "$1" || compgen -G "$1" | sort -V | tail -n 1)
  version=$(version_of "$program")
  at_least "$version" "$2" ||
    { echo "$program has version ${version:-unknown}, and the checks need $2 or later"; return 1; }
}

require_versions() {
  local program minimum failed=0
  while read -r program minimum _; do
    [ "$minimum" = - ] || require_version "$program" "$minimum" </dev/null || failed=1
  done < <(system_packages "$1")
  return $failed
}

install_system_packages() {
  local line missing=() as_root=()
  while read -r -a line; do
    present "${line[0]}" || missing+=("${line[@]:2}")
  done < <(system_packages "$1")
  [ ${#missing[@]} -gt 0 ] || return 0
  present apt-get || { echo "there is no apt-get; tests that need these are skipped: ${missing[*]}"; return 0; }
  [ "$(id -u)" = 0 ] || as_root=(sudo -n)
  echo "installing ${missing[*]}"
  {
    "${as_root[@]}" apt-get update -qq &&
      "${as_root[@]}" apt-get install -y -qq --no-install-recommends "${missing[@]}"
  } >"$logs/apt.log" 2>&1 || { tail -n 5 "$logs/apt.log"; return 1; }
}

# install_wasm_rust adds a second Rust to the end of PATH if the first cannot build WASM modules.
install_wasm_rust() {
  local folder=$tools/rust-wasm
  [ ! -d "$(rustc --print sysroot)/lib/rustlib/wasm32-unknown-unknown" ] || return 0
  present micromamba || { echo "there is no micromamba; tests that build guests in Rust are skipped"; return 0; }
  if [ "$(cat "$folder/installed" 2>/dev/null)" != $wasm_rust_version ]; then
    rm -rf "$folder"
    micromamba create -q -y -p "$folder" -c conda-forge {rust,rust-std-wasm32-unknown-unknown}=$wasm_rust_version &&
      echo $wasm_rust_version >"$folder/installed" || return 1
  fi
  PATH=$PATH:$folder/bin
}

# Debian has no helm, cosign, oras or minio, and its docker-compose is the retired version 1, so they come from
# conda-forge. The tests that need minio start it.
install_deployment_tools() {
  local packages=(kubernetes-helm=4.2.0 docker-compose=5.5.1 cosign=3.0.4 oras=1.2.3 minio-server=2025.01.20.14.49.07) stamp
  stamp=$tools/deploy/installed-$(printf %s "${packages[@]}")
  [ ! -e "$stamp" ] || return 0
  present micromamba || { echo "there is no micromamba; tests that need these are skipped: ${packages[*]}"; return 0; }
  rm -rf "$tools/deploy"
  micromamba create -q -y -p "$tools/deploy" -c conda-forge "${packages[@]}" &&
    ln -sf "$tools"/deploy/bin/{helm,docker-compose,cosign,oras,minio} "$tools/bin/" && touch "$stamp"
}

install_linters() {
  "$tools/python/bin/pip" install -q -r .ci/lint/requirements.txt &&
    mkdir -p "$tools/node" && cp .ci/lint/package.json "$tools/node/" && npm_install "$tools/node"
}

# install_webhook_verifiers installs the packages with which the interop tests verify signatures.
install_webhook_verifiers() {
  local folder=test/compat/interop/webhooks
  "$tools/python/bin/pip" install -q -r $folder/requirements.txt && npm_install $folder
}

npm_install() { (cd "$1" && npm install --silent --no-audit --no-fund --no-package-lock); }

# install_go_tool PACKAGE@VERSION builds a program unless that version is installed. It does not write debug
# information, and shares the compiled standard library with the units.
install_go_tool() {
  local stamp=$tools/installed/${1//\//_}
  [ -e "$stamp" ] || { GOBIN=$tools/bin go install -ldflags=-w "$1" && mkdir -p "${stamp%/*}" && touch "$stamp"; }
}

install_nats_tools() {
  install_go_tool "github.com/nats-io/natscli/nats@$natscli_version" || return 1
  [ "$tier" = search ] || return 0
  install_go_tool "github.com/nats-io/nats-top@$nats_top_version"
}

# install_group GROUP installs its Debian packages, and then the rest. The plugin projects in AssemblyScript use the
# compiler that is installed in examples/guests/schema, and the tests of scripts import zod.
install_group() {
  install_system_packages "$1" && require_versions "$1" || return 1
  case $1 in
    - | cc | rust | node | ldap | mqtt | java | sql | proxies) ;;
    python) [ -x "$tools/python/bin/pip" ] || python3 -m venv "$tools/python" ;;
    staticcheck) install_go_tool "honnef.co/go/tools/cmd/staticcheck@$staticcheck_version" ;;
    linters) install_tools cc,python,node,rust && install_linters ;;
    cli) install_tools python,node && install_nats_tools ;;
    nsc) install_go_tool "github.com/nats-io/nsc/v2@$nsc_version" ;;
    db) install_tools sql && install_deployment_tools ;;
    wasm)
      install_tools cc,rust,cli && install_wasm_rust &&
        in_each 'examples/guests/schema test/process/scripts/testdata' npm_install .
      ;;
    interop) install_tools cc,rust,cli,nsc,ldap,mqtt && install_webhook_verifiers ;;
    deploy)
      install_tools cli,nsc,linters && install_deployment_tools &&
        go tool -modfile=deploy/release/nfpm.mod -n nfpm >/dev/null
      ;;
    qemu) install_emulation_packages ;;
    wine) install_emulation_packages && install_wine && install_windows_go ;;
    vm) install_tools deploy,wasm && install_virtual_machine ;;
    kubernetes) install_deployment_tools && install_control_plane ;;
    pods) install_tools cli,db,mqtt && install_node_tools ;;
    *) echo "there is no group of tools $1" && return 1 ;;
  esac
}

# install_tools GROUPS installs groups, which commas separate.
install_tools() {
  local group
  for group in ${1//,/ }; do
    GOGC=$compiler_gc install_group "$group" || return 1
  done
}
