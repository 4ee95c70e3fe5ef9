// Package intake holds what all routes into a stream share: pooled write batches, the window that bounds uncommitted
// writes, and subject mappings.
package intake
