// Package scripts tests the program with transforms in JavaScript and TypeScript, and runs the examples of
// docs/guides/transforms/scripts.md. Package wasm/script tests the script API itself.
package scripts
