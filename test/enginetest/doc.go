// Package enginetest checks that engines are deterministic: a [Store] keeps the command log of a test, which is the batches that were committed, and [Close]
// replays it into a second engine.
package enginetest
