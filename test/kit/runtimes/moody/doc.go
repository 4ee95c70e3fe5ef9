// Package moody has a driver for each contract that does what a built-in one does, with the faults that the contract allows.
package moody
