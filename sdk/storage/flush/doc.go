// Package flush lets the host ask for a Sync that survives a power loss, from a store that otherwise syncs only at
// intervals. The host asks rarely, for example before it deletes the source of a move.
//
// A compiled-in driver answers the request by syncing at once, and may ignore it. The request does not reach plugins.
// For every driver that is not built in, the host also syncs the file systems that hold its data.
package flush
