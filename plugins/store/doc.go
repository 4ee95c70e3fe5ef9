// Package store is the layer above any storage driver.
//
// A [Store] keeps what one driver opened: it numbers the batches, makes the
// checksums and verifies them, seals what is stored if it is told to, and takes the driver up again
// after it stopped. Everybody who stores something has a [Session] of it, which is a
// storage.Store of its own: what one submits wrongly never stops another.
//
// A [Snapshot] is all that a store holds at one moment, for a backup while sessions write.
//
// [Stores] are all those that the configuration names. The [Catalogue] says which log lies in
// which of them. The [Implicit] store needs no configuration, and [Plan.Move] moves its contents.
package store
