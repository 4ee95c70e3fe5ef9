package storage

// Gauge is how a store tells that it sees a full disk coming. Removing is a write, too, so a store that is full cannot be emptied; a host that
// heeds the gauge does not let it come to that. It may be called concurrently, and is cheap enough to be called before each batch.
type Gauge func() (crowded bool)

// Crowded tells that the room that is left should be kept for removing. The store takes any batch nevertheless. One without a gauge never is.
func (g Gauge) Crowded() bool { return g != nil && g() }
