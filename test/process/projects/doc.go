// Package projects tests that the plugins which "trellis plugin new" creates build without a network, keep their
// contracts and serve a broker.
//
// By default it builds a transform in C, a process in Go and a module in Go. With TRELLIS_TOOLCHAINS=1, which the part
// guests of .ci/run sets, it builds the other languages too, and fetches libraries for Go and Python.
package projects
