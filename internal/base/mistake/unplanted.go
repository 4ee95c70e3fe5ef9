//go:build !simulation

package mistake

// Planted returns false, so the compiler removes the code of every mistake.
func (Mistake) Planted() bool { return false }
