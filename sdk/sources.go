package sdk

import "embed"

// Sources holds the source files, including tests, by their path below sdk.
//
//go:embed artefact auth host internal jsonindex option plugin proto storage textfile transform
//go:embed conformance/*.go conformance/authtest conformance/storagetest conformance/transformtest
//go:embed python/*.py python/trellis_plugin/*.py
//go:embed guest/go guest/c guest/rust/Cargo.toml guest/rust/src
//go:embed guest/assemblyscript/package.json guest/assemblyscript/assembly
//go:embed guest/typescript/*.ts guest/typescript/*.json
var Sources embed.FS
