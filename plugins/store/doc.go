// Package store is the layer between storage drivers and their users. A store holds logs, which are sequences of
// records, and documents, which are key-value pairs. Both are written in batches; see package storage in the SDK.
//
// A [Store] wraps one open driver store. It numbers batches, computes and verifies checksums, optionally encrypts
// ("seals") the data, and reopens the driver's store after a failure. Each writer has its own [Session], which
// implements storage.Store. An invalid batch stops only the session that submitted it.
//
// A [Snapshot] is a point-in-time view of a store, for a backup while sessions keep writing.
//
// [Stores] manages all configured stores. The [Catalogue] records which of them holds each log. The [Implicit] store
// needs no configuration, and [Plan.Move] moves its contents.
//
// # Design
//
//   - Reopen is part of the driver contract: reads continue, the lock is never released, and the result names the last
//     applied batch. With Close and Open, this layer would have to guess. It resolves unknown outcomes once for all
//     sessions.
//   - An online backup saves data that is about to be removed to a temporary file. Delaying removals instead would let
//     a slow backup target stall every stream that has a limit.
//   - A migration asks the catalogue which copy is live, so swapped store names cannot overwrite new data with old.
//   - Logs export as JSON lines, because a bare log has no configuration or consumers for a stream archive.
package store
