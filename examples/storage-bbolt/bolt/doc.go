// Package bolt is an example storage driver that keeps a store in one file of go.etcd.io/bbolt, a B+ tree with a single
// writer.
//
// Each call of Apply is one transaction, however many batches it has. The file has three buckets: metadata, documents
// and logs. Each log has a nested bucket for its records.
package bolt
