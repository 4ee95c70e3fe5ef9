// Package migration is the module that imports, at the start, the streams that nats-server has left in the store
// directory. The servers of a cluster import together.
package migration
