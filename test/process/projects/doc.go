// Package projects tests that the plugins which "trellis plugin new" creates build without a network, keep their
// contracts and serve a broker, and that "trellis build" makes working programs.
//
// The tests run with TRELLIS_TOOLCHAINS=1, which the unit projects of .ci/run sets. Some fetch libraries for Go and
// Python.
package projects
