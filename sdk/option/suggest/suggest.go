package suggest

import (
	"fmt"
	"strings"
)

const (
	// longWord is the length from which a word may have two mistakes.
	longWord = 7
	// minAbbreviation is the length from which a word counts as the start of a name.
	minAbbreviation = 4
)

// Ranks of a name. Those below abbreviated are edit distances.
const (
	abbreviated = 3
	unrelated   = 4
)

// Hint returns the end of an error about an unknown word, such as `; did you mean "port"?`. It is empty if no name is
// close.
func Hint(word string, names ...string) string {
	name := Nearest(word, names...)
	if name == "" {
		return ""
	}
	return fmt.Sprintf("; did you mean %q?", name)
}

// Nearest returns the name that is closest to a word, or "" if none is close. The first of equally close names wins.
func Nearest(word string, names ...string) string {
	word = normalize(word)
	nearest, best := "", unrelated
	for _, name := range names {
		if r := rank(word, normalize(name)); r < best {
			nearest = name
			best = r
		}
	}
	return nearest
}

func normalize(word string) string { return strings.ReplaceAll(strings.ToLower(word), "-", "_") }

func rank(word, name string) int {
	switch {
	case word == name:
		return 0
	case len(word) < 2 || len(name) < 2: // a single letter is one edit away from every other
		return unrelated
	case withinEdits(word, name, 1):
		return 1
	case len(word) >= longWord && withinEdits(word, name, 2):
		return 2
	case len(word) >= minAbbreviation && strings.HasPrefix(name, word):
		return abbreviated
	}
	return unrelated
}

// withinEdits reports whether so many edits can turn a into b.
func withinEdits(a, b string, edits int) bool {
	for a != "" && b != "" && a[0] == b[0] {
		a = a[1:]
		b = b[1:]
	}
	if a == "" || b == "" || edits == 0 {
		return len(a)+len(b) <= edits
	}
	swapped := len(a) > 1 && len(b) > 1 && a[0] == b[1] && a[1] == b[0]
	if swapped && withinEdits(a[2:], b[2:], edits-1) {
		return true
	}
	return withinEdits(a[1:], b, edits-1) || withinEdits(a, b[1:], edits-1) || withinEdits(a[1:], b[1:], edits-1)
}
