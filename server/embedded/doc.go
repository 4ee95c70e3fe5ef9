// Package embedded runs a server with a list of modules inside another program. Package server, which adds the built-in
// modules, documents its types and methods.
package embedded
