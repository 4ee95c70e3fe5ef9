// Package flush lets the host ask for a Sync that survives a power loss, from a store that otherwise syncs only at
// intervals. The host asks rarely, for example before it deletes the source of a move.
//
// The built-in drivers answer the request. It does not reach plugins or other drivers, so for those the host syncs the
// file systems that hold their data.
package flush
