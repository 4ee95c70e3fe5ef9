// Package plugintest runs the test kits of the contracts on a plugin, whatever it is
// written in, with the settings and cases that stand in a file of JSON. docs/plugins/README.md
// describes the file; trellis plugin test runs it, and so can a test in Go.
package plugintest
