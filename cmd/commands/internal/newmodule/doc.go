// Package newmodule writes the project of `trellis plugin new module`: a Go module that uses only the public contract,
// with a test, a configuration and a README.
//
// A plugin's project contains its SDK. A module is compiled with the whole server, so its go.mod points at a checkout.
package newmodule
