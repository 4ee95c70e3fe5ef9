// Package metakey declares the trellis.* keys in the metadata of streams and consumers, and finds misspelt ones.
//
// A new key gets a constant and a row in the table, which also says what becomes of it on nats-server.
// test/repo/architecture fails for code that spells a key itself. A module that may use only public packages takes the
// key from a constant of plugins/jetstream/api that refers to this one.
//
// A misspelt key would be stored and have no effect, so data would go to the wrong store or pass unfiltered. Only
// entries that a request adds or changes are checked, so that what is stored already stays usable.
package metakey
