// Package guest embeds the kits that authors of WASM guests compile with their own source. The kit for Go is the
// package sdk/guest/go.
package guest

import "embed"

// Kits holds the kits for C, Rust and AssemblyScript, each in a directory of that name.
//
//go:embed c rust/Cargo.toml rust/src assemblyscript/package.json assemblyscript/assembly
var Kits embed.FS
