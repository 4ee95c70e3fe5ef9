package engine

import (
	_ "embed"
	"encoding/json"
	"slices"
)

// Module is the WASM module. It must not be modified.
//
//go:embed engine.wasm
var Module []byte

//go:embed prelude.js
var prelude []byte

//go:embed url.js
var url []byte

// BundleName is the file name of the script in a stack.
const BundleName = "<bundle>"

// Settings returns what the module is opened with. config is the transform's settings as JSON.
func Settings(code, config []byte, grants []string) []byte {
	options, _ := json.Marshal(map[string]any{"config": string(config), "grants": grants}) // these types cannot fail
	end := []byte{0}
	return slices.Concat(url, prelude, end, options, end, code, end)
}
