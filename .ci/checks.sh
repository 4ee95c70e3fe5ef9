# shellcheck shell=bash
# The checks other than Go tests. Sourced by .ci/unit.
# shellcheck disable=SC2154

# go.mod hides these from ./...
readonly stan_tests=(./plugins/streaming/internal/stantest ./test/process/streamingdaemon)
readonly platforms=(linux/arm64 linux/386 linux/arm darwin/arm64 windows/amd64)

# sources PATTERN... lists the files that git does not ignore.
sources() { git ls-files --cached --others --exclude-standard -- "$@"; }

modules() { sources go.mod '*/go.mod' ':!*/testdata/*' | xargs -n 1 dirname | sort; }

# in_each FOLDERS COMMAND... runs a command in each folder of a list, even after a failure.
in_each() {
  local folders=$1 folder failed=0
  shift
  for folder in $folders; do
    (cd "$folder" && "$@") || { echo "failed in $folder: $*" >&2; failed=1; }
  done
  return $failed
}

check_format() {
  local files
  files=$(sources '*.go' | xargs gofmt -l) || return 1
  [ -z "$files" ] || { echo "gofmt would change:"; echo "$files"; return 1; }
}

# go.mod and go.sum are tidy, and the product requires neither of the servers that it replaces.
check_module() {
  local required
  go mod tidy -diff && required=$(go list -m all) && ! grep -E 'nats-io/nats-(streaming-)?server' <<<"$required"
}

# in_all_modules COMMAND runs vet_go or staticcheck_go on every package.
in_all_modules() {
  local failed=0
  "$1" ./... "${stan_tests[@]}" || failed=1
  in_each "$(modules | grep -Fxv .)" "$1" ./... || failed=1
  return $failed
}

vet_go() { GOGC=$compiler_gc go vet "${build_flags[@]}" "$@"; }

# staticcheck ignores its configuration for files in the user's cache folder, where .ci/run copies them. So it gets its
# two caches by name, and another cache folder.
staticcheck_go() {
  local builds
  builds=$(go env GOCACHE) || return 1
  GOGC=$compiler_gc GOCACHE=$builds STATICCHECK_CACHE=${tools%/*}/staticcheck XDG_CACHE_HOME=$scratch \
    staticcheck "${build_flags[@]}" "$@"
}

lint_go() { vet_go "$@" && staticcheck_go "$@"; }

# Linters read all code of their language, type checkers only what is not a test. Files are found by pattern, so new
# ones need no entry; a folder of JavaScript or TypeScript is type-checked when it has a tsconfig.json.
lint_other_languages() {
  local failed=0
  { sources '*.sh' .ci/run .ci/unit; git grep -lE --untracked '^#!/.*[/ ](ba)?sh$' -- ':!*.*' ':!*/testdata/*'; } |
    sort -u | xargs shellcheck -x || failed=1
  sources '*.py' | xargs ruff check --quiet --no-cache --line-length 120 --target-version py315 || failed=1
  sources '*.py' ':!test/*' | xargs mypy --config-file .ci/lint/mypy.ini --cache-dir "$tools/mypy" || failed=1
  sources '*.js' '*.mjs' '*.ts' | xargs oxlint --deny-warnings || failed=1
  in_each "$(sources '*tsconfig.json' | xargs -r -n 1 dirname)" check_types || failed=1
  lint_crates '*Cargo.toml' ':!test/compat/suites/*' ':!test/compat/interop/*' || failed=1
  return $failed
}

check_types() { npm_install . && tsc --noEmit; }

lint_crates() {
  in_each "$(sources "$@" | xargs -n 1 dirname)" cargo clippy --quiet --target-dir "$tools/clippy" -- -D warnings
}

# Everything is type-checked for each platform, and the broker is compiled for the one with its own system calls.
typecheck_platforms() {
  GOGC=$compiler_gc go run ./test/repo/typecheck "${platforms[@]}" &&
    GOGC=$compiler_gc GOOS=linux GOARCH=386 go build ./core/broker
}

# Everything is compiled, linked and vetted for the platforms of this shard.
build_platforms() {
  local platform
  for platform in $(printf '%s\n' "${platforms[@]}" | own_shard); do
    echo "$platform"
    local -x GOOS=${platform%/*} GOARCH=${platform#*/}
    GOGC=$compiler_gc go build ./... && vet_go ./... || return 1
  done
}

# run_examples FOLDER... runs examples that end by themselves.
run_examples() {
  local folder
  for folder in "$@"; do
    go build -o "$scratch/example" "$folder" && timeout 120 "$scratch/example" || return 1
  done
}

# Other units use the WASM modules that are committed. This builds them from their sources.
build_guests() { wasm/script/internal/engine/build && CARGO_TARGET_DIR=$scratch/cargo examples/guests/build; }

# compiler_of MODULE prints the compiler that a WASM module names, if any.
compiler_of() { LC_ALL=C tr -c '[:print:]' ' ' <"$1" | grep -oE 'processed-by[^0-9]*[0-9.]+' || true; }

# check_guests fails if a committed example module differs from a fresh build. It takes the modules from git, because
# build_guests replaces those in the working tree.
check_guests() {
  local copy=$scratch/guests committed=$scratch/committed.wasm file failed=0
  mkdir "$copy" && sources examples/{guests,shop} sdk/guest ':!*.wasm' | tar -c -T - | tar -x -C "$copy" &&
    "$copy/examples/guests/build" || return 1
  for file in $(git ls-files 'examples/*.wasm'); do
    git show "HEAD:$file" >"$committed" || return 1
    if [ ! -e "$copy/$file" ]; then
      echo "examples/guests/build does not build $file"
      failed=1
    elif [ "$(compiler_of "$committed")" != "$(compiler_of "$copy/$file")" ]; then
      echo "*** NOT TESTED: $file is from another version of the compiler"
    elif ! cmp -s "$committed" "$copy/$file"; then
      echo "$file differs from a fresh build; run examples/guests/build, and commit the result"
      failed=1
    fi
  done
  return $failed
}

# compare_operator_mode KIND runs the differential tests of operator mode with a kind of keys; see test/kit/realm.
compare_operator_mode() {
  local tests='JWT|CalloutsSee|Pushed|Deleted|Revocation|HealthOfAn|DocumentsAndEvents|CredentialsFile|AccountsOnDemand'
  TRELLIS_TEST_KEYS=$1 go_test -C test/compat/differential -run "$tests|SubscribeDenials|ChainedService" .
}

# kept NAME prints the paths of that file or folder in the logs of the units that a release needs.
kept() {
  local unit
  for unit in $("$out/units" -out "$out" list | awk '$1 != "search" { print $2 }'); do
    [ ! -e "$out/$unit/$1" ] || echo "$out/$unit/$1"
  done
}

# The test of each checklist line has passed in some unit.
check_results() {
  local results
  results=$(kept tests.json | paste -s -d , -)
  [ -n "$results" ] || { echo "no unit has results yet; run: bash .ci/run full"; return 1; }
  go run ./test/repo/checklist -skipped "$results" >"$logs/skipped.log" || return 1
  echo "$(wc -l <"$logs/skipped.log") tests were only ever skipped; $logs/skipped.log has their reasons"
  go run ./test/repo/checklist -results "$results"
}

# with_responses COMMAND... runs a command with the responses and advisories that other units have kept.
with_responses() {
  local folder file count=0
  while read -r folder; do
    for file in "$folder"/*; do
      [ -f "$file" ] || continue
      count=$((count + 1))
      ln "$file" "$scratch/$count-${file##*/}" || return 1
    done
  done < <(kept responses)
  [ $count -gt 0 ] || { echo "no unit has kept responses yet; run: bash .ci/run protocol"; return 1; }
  TRELLIS_TEST_RECORD=$scratch "$@"
}
