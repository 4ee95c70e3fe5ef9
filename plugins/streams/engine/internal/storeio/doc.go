// Package storeio wraps a stream's session of its store: reads that are safe while the stream moves to another store,
// numbered writes, and the record of damage that reads have found.
package storeio
