package storage

// Gauge reports whether a store is close to running out of space. Removing data is also a write, so a full store cannot
// be emptied; the host uses the gauge to stop before that. It may be called concurrently, and must be cheap enough to
// call before each batch.
type Gauge func() (crowded bool)

// Crowded reports whether the remaining space should be reserved for removals. The store still accepts any batch. A nil
// Gauge reports false.
func (g Gauge) Crowded() bool { return g != nil && g() }
