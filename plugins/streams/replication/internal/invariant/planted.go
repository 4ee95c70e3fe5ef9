//go:build simulation

package invariant

import "slices"

// Mistakes is a set of planted mistakes. The zero value is empty.
type Mistakes struct{ planted []Mistake }

// Plant returns a set of mistakes.
func Plant(mistakes ...Mistake) Mistakes { return Mistakes{mistakes} }

// Has reports whether a mistake is planted, in this set or for the whole process.
func (m Mistakes) Has(mistake Mistake) bool {
	return slices.Contains(m.planted, mistake) || mistake.Planted()
}
