// Package wait has a cancellable sleep and an exponential back-off for retry loops, the locks for operations that wait,
// and a group of goroutines that can be waited for at any time.
package wait
