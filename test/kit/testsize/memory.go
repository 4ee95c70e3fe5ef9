package testsize

// MeasuresMemory reports whether a test may assert a figure of memory. The race detector multiplies it, and makes
// pools drop items at random.
func MeasuresMemory() bool { return ForRace(true, false) }
