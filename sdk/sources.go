package sdk

import "embed"

// Sources are files by their path below sdk, tests included.
//
//go:embed artefact auth host option plugin proto storage textfile transform
//go:embed conformance/*.go conformance/authtest conformance/storagetest conformance/transformtest
//go:embed python/*.py python/trellis_plugin/*.py
//go:embed guest/go guest/c guest/rust/Cargo.toml guest/rust/src guest/assemblyscript/package.json guest/assemblyscript/assembly
var Sources embed.FS
