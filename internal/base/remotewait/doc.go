// Package remotewait lets a storage driver that is compiled in tell a reader that it is about to wait for an object
// store. A reader that serves others too can then step aside.
package remotewait
