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
package store
