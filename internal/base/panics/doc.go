// Package panics confines a panic to the request that has caused it, and counts such panics.
//
// Recover only around code that changes no state, such as decoding and validation. A server that goes on after half a
// change may store or replicate wrong data, whereas a restart recovers from the log.
//
// A panic is a defect of the program and not of one server, so the count covers the process, as those of the Go runtime
// do.
package panics
