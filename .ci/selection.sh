# shellcheck shell=bash
# Chooses what a change has to pass, and notes what is left to the full run. Sourced by .ci/run, which sets out and
# defines full.
# shellcheck disable=SC2154

# releases prints the version and the commit of each release, the oldest first.
releases() { awk '$1 == "|" && $2 ~ /^[0-9]+\.[0-9.]+$/ { print $2, $4 }' docs/reference/stored-formats.md; }

commit_of() { releases | awk -v version="$1" '$1 == version "" { print $2 }'; }

last_version=$(releases | awk 'END { print $1 }')
release=$(commit_of "$last_version")
# The base is the commit where the change starts. Every clone knows the last release, so all choose the same tests.
readonly last_version release base=${TRELLIS_BASE:-$release}

# has_commit COMMIT fails in a shallow clone that lacks it.
has_commit() { git cat-file -e "$1" 2>/dev/null; }

# selective fails if everything has to run: at full size, or because the change is unknown.
selective() { ! full && has_commit "$base"; }

# changed_files [PATH...] lists the files that differ from the base.
changed_files() {
  git diff --name-only --no-renames "$base" -- "$@" && git ls-files --others --exclude-standard -- "$@"
}

changed_folders() { changed_files ':!*.md' | sed -E 's,/(testdata/.*|[^/]*)$,,' | sort -u; }

# leave TEXT notes something that only the full run checks.
leave() { echo "$*" >>"$out/left.log"; }

# needed WHAT PATH... succeeds if a check has to run, because its own files have changed. Otherwise it leaves it.
needed() {
  selective && [ -z "$(changed_files "${@:2}")" ] || return 0
  leave "$1"
  return 1
}

# edited_tests prints the folder and the name of each new or edited test.
edited_tests() { go run ./test/repo/stress -list -base "$base"; }

edited= # the output of edited_tests, which takes seconds

# skip_unless_changed PATTERN PATH... adds tests to the caller's variable skip, unless one of them or of their own files
# has changed.
skip_unless_changed() {
  selective && edited=${edited:-$(edited_tests)} || return 0
  grep -Eq " $1" <<<"$edited" || needed "$@" || skip+="|^$1"
}

# sample WHAT COMMAND... filters its input. It keeps the lines that the command prints too, and a quarter of the rest.
sample() {
  local all changed quarter chosen
  selective || { cat; return; }
  all=$(LC_ALL=C sort) && changed=$("${@:2}") && quarter=$(git rev-parse "$base^{commit}") || return 1
  chosen=$({
    grep -Fx -e "$changed" <<<"$all"
    awk -v quarter=$((16#${quarter:0:4} % 4)) 'NR % 4 == quarter' <<<"$all"
  } | LC_ALL=C sort -u)
  leave "$(($(wc -l <<<"$all") - $(wc -l <<<"$chosen"))) of $(wc -l <<<"$all") $1"
  echo "$chosen"
}
