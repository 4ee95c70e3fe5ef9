// Package transformtest is the conformance test kit for sdk/transform.
//
// A driver's test provides valid settings and some messages with their expected results, and calls [Run]. The kit calls
// the driver as the broker would (with single messages and batches, with undeclared parts cleared, from many
// goroutines, in overlapping generations), and checks the results and the rest of the contract.
package transformtest
