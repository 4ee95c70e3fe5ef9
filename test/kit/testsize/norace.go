//go:build !race

package testsize

// ForRace returns the second size in a build with the race detector, which runs about ten times slower.
func ForRace[T any](usual, _ T) T { return usual }
