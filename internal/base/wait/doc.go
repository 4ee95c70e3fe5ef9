// Package wait has the cancellable sleep and the exponential back-off that every retry loop uses, and the locks
// for operations that wait.
package wait
