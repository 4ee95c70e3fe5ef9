// Package storage is the contract between the broker and the drivers that store its messages and state.
//
// A store holds logs and documents. A log is a list of [Record] values with ascending sequences. Records are appended
// in batches, read by page, and removed individually or from either end. A [Document] is a small keyed value with a
// revision. Streams, consumers and channels belong to the layers above. A driver implements no retention limits, expiry
// or subject semantics, so these behave the same on every driver.
//
// A [Driver] describes itself and opens a [Store] from its settings. Every change to a store is a [Batch], which is
// passed to [Store.Submit]. The batch is done when the store calls its callback. The package consists of plain values
// that can cross a process boundary, two small interfaces, and [Serial], which builds a Store from a synchronous
// [Applier]. It imports only the standard library and other sdk packages.
//
// # Invariants
//
// Every driver must keep these. Package sdk/conformance/storagetest checks them.
//
//  1. Batches take effect and are done in the order of Submit.
//  2. A batch is atomic across all its logs and documents: after any crash, either all of it is stored or none.
//  3. A durable batch is done only when it will survive the failures of the store's [Class]. A deferred batch has no
//     such guarantee until the next Sync has returned.
//  4. Readers see all batches that are done, and no others.
//  5. A refused batch changes nothing. After a batch is refused or fails, every later Submit of that epoch fails with
//     [ErrStopped] until Reopen, so the numbers of the applied batches have no gaps. Reads continue meanwhile.
//  6. The number of the last applied batch is as durable as that batch. Open and Reopen report whether a failed batch
//     was applied: batches up to and including [Opening.Previous] were. Later ones were not, may be submitted again,
//     and never take effect otherwise.
//  7. Epochs increase. Open and Reopen durably begin a new one. A batch of an earlier epoch is refused with
//     [ErrFenced], even if it is another process that now has the store open. Reopen never takes the store back from a
//     later Open: it fails with [ErrFenced].
//  8. A log keeps its last sequence when it is emptied and when the store is reopened. Sequences are reused only after
//     TruncateAfter.
//  9. Damage is reported as an error that names the range. Damaged data is never silently skipped and never returned.
//     A failure that may pass, such as an I/O error or a lost connection, is neither damage nor an absent record.
//  10. A page is consistent: each record in it is complete. A record that is removed during the read may be absent.
//  11. The store owns a batch, and everything it points to, until the batch is done, and does not modify it. The reader
//     owns a frame.
//  12. No result depends on the driver's clock: timestamps come with the records.
//  13. A driver declares in its [Limits] what it cannot accept.
package storage
