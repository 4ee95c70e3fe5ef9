// Package scenarios runs the end-to-end scenarios of examples/scenarios against the trellis binary.
// Each configuration file is tested in both the NATS configuration language and TOML.
package scenarios
