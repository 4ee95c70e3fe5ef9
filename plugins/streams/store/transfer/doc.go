// Package transfer copies logs and documents: between two stores, to and from a backup, and to and from JSON lines.
//
// It uses only the storage interfaces, so any driver, sealed or not, can be a source or a target. It verifies what it
// writes to a store by comparing digests.
package transfer
