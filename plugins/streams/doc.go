// Package streams is the module that opens the stores, the stream engine and replication for the modules that keep
// streams. It implements the block storage, online backups and moves between stores. It has no storage driver.
//
// Other modules find its *store.Stores and, if they set UsesEngine, its *engine.Engine with module.Find.
package streams
