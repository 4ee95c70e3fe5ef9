# shellcheck shell=bash
# Imitates a machine that has only Go. Sourced by .ci/unit.
# shellcheck disable=SC2154

# These are in every installation of Debian, however small.
readonly bare_programs=(awk basename bash cat chmod cmp cp cut date dd diff dirname du echo env false find grep gzip
  head id ln ls mkdir mktemp mount mv printf readlink rm rmdir sed seq sh sleep sort stat tail tar tee test timeout touch
  tr true umount uname uniq wc xargs)

# on_bare_machine COMMAND... runs a command with those programs and Go, and with no variables but those that name
# folders. The modules are downloaded first, since that may need the settings of a proxy.
on_bare_machine() {
  local folder=$scratch/bare program path
  rm -rf "$folder" && mkdir "$folder" && go mod download || return 1
  for program in "${bare_programs[@]}"; do
    path=$(type -P "$program") || continue
    ln -s "$path" "$folder/" || return 1
  done
  env -i PATH="$(go env GOROOT)/bin:$folder" HOME="$HOME" TMPDIR="${TMPDIR-}" \
    GOCACHE="$(go env GOCACHE)" GOMODCACHE="$(go env GOMODCACHE)" "$@"
}

# readme_command VERB FLAG... runs the README's command that starts with "go VERB" on such a machine.
readme_command() {
  local command
  command=$(grep -m 1 "^[$] go $1 " README.md) || { echo "README.md has no command go $1" >&2; return 1; }
  on_bare_machine sh -c "${command#$ } ${*:2}"
}
