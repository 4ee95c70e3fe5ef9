// Package flush lets the host ask for a Sync that survives a power loss, from a store that otherwise syncs only at
// intervals. The host asks rarely, for example before it deletes the source of a move. A driver may ignore the request.
package flush
