// Package probe is a transform that calls the host service which its subject names, with the payload as the argument.
// It replaces the payload by the result, and rejects the message with the text of an error. The guests in
// wasm/testdata and test/process/projects/testdata do the same in the other languages.
package probe
