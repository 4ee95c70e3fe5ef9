// Package wait has the cancellable sleep and the exponential back-off that every retry loop uses.
package wait
