// Package wait has the cancellable sleep and the exponential back-off that every retry loop uses, the locks for
// operations that wait, and a group of goroutines that can be waited for at any time.
package wait
