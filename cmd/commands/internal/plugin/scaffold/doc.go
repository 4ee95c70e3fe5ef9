// Package scaffold writes plugin projects that build and pass their conformance test. A project has the source of an
// example, the kit of its language and, for a process in Go, the vendored modules that it needs.
package scaffold
