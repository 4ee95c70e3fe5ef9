// Package storagetest is the conformance test kit for sdk/storage.
//
// A driver's test provides the settings of a fresh store and calls [Run]. The kit tests every operation, every refusal
// and every externally visible invariant, and writes and reads from many goroutines at once. It also runs random
// operation sequences and compares the store with a [Model], a reference implementation in maps and slices. If the
// driver's suite provides the hooks, the kit also corrupts stored data, makes writes fail and kills the driver.
//
// A driver's own tests can use the model and [Contents] too, for example to simulate a crash at any point.
package storagetest
