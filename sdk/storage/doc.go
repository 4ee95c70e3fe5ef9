// Package storage is the contract between the broker and whatever keeps its
// messages and state.
//
// A store keeps two things. A [Log] is a row of records with rising sequences,
// appended in batches, read by page, removed singly or from either end. Documents
// are small keyed values with a revision. What streams, consumers and channels
// mean is the business of the layers above: a driver knows no limit, no expiry and
// no subject, and so they behave the same on every driver.
//
// A [Driver] describes itself and opens a [Store] from its settings. All that
// changes a store is a [Batch], handed over by [Store.Submit] and finished by a
// callback. The package holds plain values that can cross a process border, two
// small interfaces, and [Serial], which makes a Store out of one synchronous
// function. It imports the standard library only.
//
// # Invariants
//
// Every driver keeps these; sdk/conformance/storagetest checks them.
//
//  1. The order of Submit is the order in which batches take effect and are done.
//  2. A batch is atomic over all its logs and documents: after any crash all of it
//     is there or nothing of it.
//  3. A durable batch is done only when it will survive what the store's [Class]
//     says. A deferred one promises nothing until the next Sync has returned.
//  4. Readers see what is done, and nothing else.
//  5. A refused batch has changed nothing. After one that was refused or failed, every later
//     Submit of that epoch fails with [ErrStopped], until Reopen. So what was applied is
//     always a row of numbers without a gap. Reads go on meanwhile.
//  6. The number of the last batch applied is as durable as the batch. Whether a failed
//     batch was applied is told by Open and Reopen: what is at or below [Opening.Previous] was, what is
//     above it was not, can be submitted again, and will never come to life by itself.
//  7. Epochs rise. Open and Reopen begin a new one, durably; a batch of an earlier
//     one is refused with [ErrFenced], also when another process holds the store now.
//     Reopen never takes the store back from a later Open: it fails with [ErrFenced].
//  8. The last sequence of a log survives its emptiness and reopening. Sequences are
//     used again only after TruncateAfter.
//  9. Damage is an error that names the range, never an omission, and damaged bytes are
//     never served.
//  10. A page is consistent: each record is whole. One that is removed meanwhile may
//     be absent.
//  11. A batch and all it points to belong to the store until it is done, and are not
//     changed by it; a frame belongs to the reader.
//  12. Drivers read no clock for meaning: times come with the records.
//  13. What a driver cannot take is said beforehand, in its [Limits].
package storage
