// Package pemfile loads certificates and keys from PEM files in any encoding that package textfile reads. It is
// separate from textfile so that WebAssembly guests do not link crypto/tls.
package pemfile
