// Package authtest is the conformance test kit for sdk/auth.
//
// A driver's test provides valid settings and some attempts with their expected verdicts, and calls [Run]. The kit
// calls the driver as the broker would (with undeclared fields cleared, from many goroutines, in overlapping
// generations), and checks the verdicts and the rest of the contract.
package authtest
