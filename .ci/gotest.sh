# shellcheck shell=bash
# The ways in which units run Go tests. Sourced by .ci/unit.
# shellcheck disable=SC2154

readonly module=github.com/trellismq/trellis
build_flags=(-tags integration) # the unit's mode can change them

# own_shard keeps those lines of its input that belong to this unit.
own_shard() { LC_ALL=C sort -u | awk -v shard="$shard" -v shards="$shards" '(NR - 1) % shards + 1 == shard'; }

# keep_results COMMAND... keeps what a command prints in the format of go test -json. It shows the failures, or else the
# slowest packages.
keep_results() {
  local file=$logs/tests.json status=0
  "$@" >>"$file" || status=1
  if [ $status = 0 ]; then
    go run ./test/repo/checklist -slowest "$file"
  else
    go run ./test/repo/checklist -failures "$file"
    go run ./test/repo/checklist -causes "$file" >"$logs/causes.log"
  fi
  [ "$tier" = gate ] || grep -o 'NOT TESTED: [^"\\]*' "$file" | sort -u | sed 's/^/*** /'
  return $status
}

# test_timeout prints the time after which a package that hangs ends with the stacks of its goroutines.
test_timeout() { if [ "$tier" = search ]; then echo 45m; else echo "${time_limit:-15m}"; fi; }

# go_test ARGUMENT... runs go test in the unit's mode. Shards divide the tests by name. The result cache is off, because
# it does not know the installed tools. Vetting is a unit of its own.
go_test() {
  local command=(go test "$@" "${build_flags[@]}" -vet=off) names
  if [ "$shards" -gt 1 ]; then
    names=$("${command[@]}" -list . | grep -E '^(Test|Fuzz|Example)' | own_shard | paste -s -d '|' -) || return 1
    command+=(-run "^($names)\$")
  fi
  keep_results "${command[@]}" -json -count=1 -timeout "$(test_timeout)"
}

# suite ARGUMENT... is go_test with the paths of macOS. In the full run, it also keeps the JetStream responses that
# clients receive, for the unit schemas.
suite() {
  if [ "$tier" = full ]; then
    local -x TRELLIS_TEST_RECORD=$logs/responses
    mkdir -p "$TRELLIS_TEST_RECORD" || return 1
  fi
  with_macos_paths go_test "$@"
}

# with_macos_paths runs tests with as little room for a socket's path as on macOS. There the temporary folder takes 48
# of 103 bytes. Linux allows 107, so the folder gets 52. test/kit/testrun knows its name.
with_macos_paths() {
  local folder status=0
  [ "$(uname)" = Linux ] || { "$@"; return; }
  folder=$(mktemp -d /tmp/trellis-test-with-the-path-limit-of-macos.XXXXX) && chmod 1777 "$folder" || return 1
  TMPDIR=$folder "$@" || status=1
  rm -rf "$folder"
  return $status
}

# database_conformance PACKAGE... runs the conformance suite of storage drivers on real database servers. Without its
# server, a suite skips its tests. That is a failure wherever the unit can install the servers.
database_conformance() {
  TRELLIS_TEST_EXTENDED=1 go_test "$@" -run '^TestConformance$' || return 1
  grep -q 'NOT TESTED: .*database server' "$logs/tests.json" || return 0
  echo "*** NOT TESTED: the conformance suite has not found PostgreSQL or MariaDB"
  ! present apt-get
}

# compile ARGUMENT... fills the build cache with packages and their tests, with less CPU time than go test needs.
compile() { GOGC=$compiler_gc go list -export -test -deps "${build_flags[@]}" "$@" >/dev/null; }

# race_test PACKAGE... runs the tests of packages under the race detector. Shards divide the packages.
race_test() {
  local listed packages
  listed=$(go list "${build_flags[@]}" -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' "$@" |
    own_shard) || return 1
  mapfile -t packages <<<"$listed"
  compile "${packages[@]}" &&
    keep_results go test "${packages[@]}" "${build_flags[@]}" -vet=off -json -count=1 -timeout "$(test_timeout)"
}

# virtual_test FOLDER runs a package of tests on virtual time. Under the race detector, each uses one thread (see
# test/kit/vnet), so several processes share them. Each process gets a few, because its start takes long.
virtual_test() {
  local batches
  GOGC=$compiler_gc go test -c "${build_flags[@]}" -vet=off -ldflags='-s -w' -o "$scratch/linked.test" "$1" &&
    batches=$(cd "$1" && "$scratch/linked.test" -test.list '^(Test|Fuzz|Example)' | own_shard | xargs -n 6) || return 1
  keep_results queue run_linked "$1" <<<"${batches// /|}"
}

# run_linked FOLDER PATTERN runs some of the tests that virtual_test has linked.
run_linked() {
  go -C "$1" tool test2json -t -p "$module/${1#./}" "$scratch/linked.test" -test.v=test2json -test.paniconexit0 \
    -test.timeout "$(test_timeout)" -test.run "^($2)\$"
}

# portable_test PACKAGE... tests the portable transport, which serves systems other than Linux. The race detector can
# see what it reads and writes. The full run chooses it at run time, which compiles nothing again. A search uses its
# build tag.
portable_test() {
  if [ "$tier" = search ]; then build_flags+=(-tags 'integration,ordinary'); fi
  go build "${build_flags[@]}" -ldflags=-w -o "$scratch/trellis" ./cmd/trellis &&
    TRELLIS_TEST_EXTENDED=1 TRELLIS_TEST_BINARY=$scratch/trellis TRELLIS_DISABLE_FAST_PATHS=raw-sockets go_test "$@"
}

# fuzz INPUTS runs each fuzz target for a number of inputs, not for a time, so a busy machine cannot fail it.
fuzz() {
  git grep -l --untracked '^func Fuzz' -- '*_test.go' | xargs -n 1 dirname | own_shard | queue fuzz_package "$1"
}

# fuzz_package INPUTS FOLDER instruments only that package for coverage; its dependencies come from the cache.
fuzz_package() (
  local binary=$scratch/fuzz.$BASHPID target failed=0
  cd "$2" && go test -c "${build_flags[@]}" -vet=off -ldflags=-w -gcflags=-d=libfuzzer -o "$binary" . || return 1
  for target in $("$binary" -test.list '^Fuzz'); do
    "$binary" -test.run '^$' -test.fuzz "^$target\$" -test.fuzztime "$1x" -test.parallel 1 \
      -test.fuzzcachedir "$binary.corpus" >"$binary.log" 2>&1 || { echo "failed in $2:"; cat "$binary.log"; failed=1; }
  done
  rm -rf "$binary" "$binary".*
  return $failed
)

# queue COMMAND... runs a command once for each line of its input, with the line's words as further arguments. It keeps
# one process on each core, and prints their outputs one after the other.
queue() {
  local folder lines worker workers=() failed=0
  mapfile -t lines
  [ ${#lines[@]} -gt 0 ] || return 0
  folder=$(mktemp -d "$scratch/queue.XXXXXX") || return 1
  for worker in $(seq "$(getconf _NPROCESSORS_ONLN)"); do
    take_lines "$@" >"$folder/$worker.out" &
    workers+=($!)
  done
  for worker in "${workers[@]}"; do
    wait "$worker" || failed=1
  done
  cat "$folder"/*.out && rm -rf "$folder" && return $failed
}

# take_lines is a worker of queue. It claims a line by making a folder, which only one worker can.
take_lines() {
  local index words failed=0
  for index in "${!lines[@]}"; do
    mkdir "$folder/$index" 2>/dev/null || { [ -d "$folder/$index" ] && continue; } || return 1
    read -r -a words <<<"${lines[index]}"
    "$@" "${words[@]}" || failed=1
  done
  return $failed
}
