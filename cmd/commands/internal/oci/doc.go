// Package oci pushes modules to OCI registries, and pulls them with their cosign signatures.
//
// A WASM module is stored in the CNCF layout for WASM artifacts. Credentials come from Docker's configuration file and
// its helpers. Signatures are only collected here: servers verify them, with package signature.
//
// The media types of configuration and layer are these. A pull also accepts the older types of WASM layers.
//
//	module  application/vnd.wasm.config.v0+json            application/wasm
//	script  application/vnd.trellis.script.config.v1+json  application/vnd.trellis.script.bundle.v1+javascript
//
// The package uses the remote repository of oras-go, but not its root package, whose initialization would slow every
// start of the server.
package oci
