#!/usr/bin/env bash
# Packs the modules that a plugin process in Go needs beside ours, for projects that are built without a network. To be run when
# go.mod has other versions: a test notices.
set -eu -o pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"
top=$(git rev-parse --show-toplevel)
readonly top here=$PWD
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
cat > go.mod <<MOD
module example.com/plugin

go $(cd "$top" && go list -m -f '{{.GoVersion}}')

require github.com/trellismq/trellis v0.0.0

replace github.com/trellismq/trellis => $top
MOD
# The versions are those of our go.mod.
(cd "$top" && go list -m -f '{{if not .Main}}{{.Path}} {{.Version}}{{end}}' all) | while read -r path version; do
  [ -z "$path" ] || go mod edit -require="$path@$version"
done
cp "$top/go.sum" .
cat > main.go <<'GO'
package main

import "github.com/trellismq/trellis/sdk/plugin"

func main() { plugin.Serve(plugin.Drivers{}) }
GO
go mod tidy
# A project has only the SDK, as a module that requires what it imports. Its go.mod and go.sum are therefore shorter.
imported=$(go list -deps \
  -f '{{with .Module}}{{if ne .Path "example.com/plugin"}}{{.Path}}@{{.Version}}{{end}}{{end}}' .)
rm go.mod
go mod init example.com/plugin
go mod edit -go="$(cd "$top" && go list -m -f '{{.GoVersion}}')"
sort -u <<<"$imported" | xargs -I MODULE go mod edit -require=MODULE
mkdir kit
cp -R "$top/sdk" kit/
find kit -name '*_test.go' -delete
cp go.mod kit/
go mod edit -module=github.com/trellismq/trellis -droprequire=github.com/trellismq/trellis \
  -dropreplace=github.com/trellismq/trellis kit/go.mod
go mod edit -replace=github.com/trellismq/trellis=./kit
go mod tidy
cp go.sum "$here/vendor.sum"
go mod vendor
rm -r vendor/github.com/trellismq
# Ours is added when a project is made.
awk '/^# /{ours = /trellismq/} !ours' vendor/modules.txt > modules.txt
mv modules.txt vendor/
find vendor -name '*_test.go' -delete
tar --sort=name --mtime=@0 --owner=0 --group=0 --numeric-owner -c -C vendor . | zstd -q --ultra -22 -f -o "$here/vendor.tar.zst"
