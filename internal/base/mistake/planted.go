//go:build simulation

package mistake

var planted = make(map[Mistake]bool)

// Plant plants a mistake. It must be called before any server starts.
func Plant(m Mistake) { planted[m] = true }

// Planted reports whether the mistake is planted.
func (m Mistake) Planted() bool { return planted[m] }
