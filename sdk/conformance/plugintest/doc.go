// Package plugintest runs the conformance test kits on a plugin in any language, with settings and cases from a JSON
// file. docs/plugins/README.md describes the file. "trellis plugin test" runs it, and so can a Go test.
package plugintest
