package engine

import (
	"embed"
	"encoding/json"
	"slices"
)

// Module is the WASM module. It must not be modified.
//
//go:embed engine.wasm
var Module []byte

//go:embed *.js
var sources embed.FS

// prelude joins the JavaScript files in a block, which hides their names from scripts and has the value of the last.
func prelude(authenticates bool) []byte {
	code := []byte("{")
	names := []string{"encoding.js", "locale.js", "url.js", "url_host.js", "url_query.js"}
	if authenticates {
		names = append(names, "login.js")
	}
	for _, name := range append(names, "prelude.js") {
		source, _ := sources.ReadFile(name) // it is embedded
		code = append(code, source...)
	}
	return append(code, '}')
}

// BundleName is the file name of the script in a stack.
const BundleName = "<bundle>"

// Settings returns what the module is opened with. config is the driver's settings as JSON.
func Settings(code, config []byte, grants []string, authenticates bool) []byte {
	members := map[string]any{"config": string(config), "grants": grants, "authenticates": authenticates}
	options, _ := json.Marshal(members) // these types cannot fail
	end := []byte{0}
	return slices.Concat(prelude(authenticates), end, options, end, code, end)
}
