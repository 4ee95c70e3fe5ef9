//go:build !simulation

package invariant

// Mistakes is a set of planted mistakes. In this build it is always empty.
type Mistakes struct{}

// Has returns false, so the compiler removes the code of every mistake.
func (Mistakes) Has(Mistake) bool { return false }
