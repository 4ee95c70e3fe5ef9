# shellcheck shell=bash
# Installs what the checks need. Sourced by .ci/run, which sets tools and out, and defines full.
# shellcheck disable=SC2154

readonly staticcheck_version=v0.8.2 natscli_version=v0.5.0 nsc_version=v2.15.0 nats_top_version=v0.6.4

# system_packages lists Debian packages, each line after a program or a path pattern that shows they are installed.
system_packages() {
  cat <<'LIST'
cc gcc libc6-dev
chromium chromium
curl curl
docker-registry docker-registry
ip iproute2
logrotate logrotate
mariadbd mariadb-server
mosquitto mosquitto
mosquitto_pub mosquitto-clients
npm nodejs npm
openssl openssl
pgbouncer pgbouncer
ps procps
python3 python3
rpm rpm
slapd slapd
systemd-analyze systemd
wasm-ld clang lld
patch patch
/usr/include/nats/nats.h libnats-dev
/usr/lib/llvm-14/lib/clang/*/lib/wasi libclang-rt-14-dev-wasm32
/usr/lib/wasm32-wasi wasi-libc
/usr/lib/postgresql/*/bin/initdb postgresql
/usr/lib/rustlib/wasm32-unknown-unknown cargo rustc libstd-rust-dev-wasm32
LIST
  python3 -m ensurepip --version >/dev/null 2>&1 || echo 'ensurepip python3-venv'
  cargo clippy --version >/dev/null 2>&1 || echo 'clippy rust-clippy'
  if full; then printf '%s\n' 'javac default-jdk-headless' 'mvn maven'; fi
}

present() {
  case $1 in
    /*) compgen -G "$1" >/dev/null ;;
    *) command -v "$1" >/dev/null ;;
  esac
}

install_system_packages() {
  local line missing=() as_root=()
  while read -r -a line; do
    present "${line[0]}" || missing+=("${line[@]:1}")
  done < <(system_packages)
  [ ${#missing[@]} -gt 0 ] || return 0
  present apt-get || { echo "there is no apt-get; tests that need these are skipped: ${missing[*]}"; return 0; }
  [ "$(id -u)" = 0 ] || as_root=(sudo -n)
  echo "installing ${missing[*]}"
  {
    "${as_root[@]}" apt-get update -qq &&
      "${as_root[@]}" apt-get install -y -qq --no-install-recommends "${missing[@]}"
  } >"$out/apt.log" 2>&1 || { tail -n 5 "$out/apt.log"; return 1; }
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
  [ -x "$tools/python/bin/pip" ] || python3 -m venv "$tools/python" || return 1
  "$tools/python/bin/pip" install -q -r .ci/lint/requirements.txt &&
    mkdir -p "$tools/node" && cp .ci/lint/package.json "$tools/node/" && npm_install "$tools/node"
}

npm_install() { (cd "$1" && npm install --silent --no-audit --no-fund --no-package-lock); }

# install_go_tool PACKAGE@VERSION builds a program unless that version is installed. It does not write debug
# information, and shares the compiled standard library with the other parts.
install_go_tool() {
  local stamp=$tools/installed/${1//\//_}
  [ -e "$stamp" ] || { GOBIN=$tools/bin go install -ldflags=-w "$1" && mkdir -p "${stamp%/*}" && touch "$stamp"; }
}

install_go_tools() {
  install_go_tool "honnef.co/go/tools/cmd/staticcheck@$staticcheck_version" || return 1
  install_go_tool "github.com/nats-io/natscli/nats@$natscli_version" || return 1
  go tool -modfile=deploy/release/nfpm.mod -n nfpm >/dev/null || return 1
  full || return 0
  install_go_tool "github.com/nats-io/nsc/v2@$nsc_version" &&
    install_go_tool "github.com/nats-io/nats-top@$nats_top_version"
}

# install_all downloads packages while Go compiles. The plugin projects in AssemblyScript use the compiler that is
# installed in examples/guests/schema, and the tests of scripts import zod.
install_all() {
  local downloads failed=0
  { install_system_packages && install_linters && install_deployment_tools &&
    npm_install examples/guests/schema && npm_install test/process/scripts/testdata; } &
  downloads=$!
  go mod download && GOGC=$compiler_gc install_go_tools || failed=1
  wait "$downloads" && return $failed
}
