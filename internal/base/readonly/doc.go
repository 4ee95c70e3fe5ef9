// Package readonly lets a command open a store of a built-in driver without changing it. The store then behaves as on a
// read-only disk.
package readonly
