//go:build race

package testsize

// ForRace returns the second size in a build with the race detector, which runs about ten times slower.
func ForRace[T any](_, race T) T { return race }
