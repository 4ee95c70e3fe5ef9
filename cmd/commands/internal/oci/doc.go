// Package oci pushes modules to OCI registries, and pulls them with their cosign signatures.
//
// A WASM module is stored in the CNCF layout for WASM artifacts. Credentials come from Docker's configuration file and
// its helpers. Signatures are only collected here: servers verify them, with package signature.
//
// The package uses the remote repository of oras-go, but not its root package, whose initialization would slow every
// start of the server.
package oci
