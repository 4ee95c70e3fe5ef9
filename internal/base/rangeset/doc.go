// Package rangeset is a set of sequences, stored as ranges. The engine and the storage drivers use it with
// storage.Range, which is a type parameter because this folder imports only the standard library.
package rangeset
