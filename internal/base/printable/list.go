package printable

import (
	"fmt"
	"strings"
)

// listedNames is how many names a message shows.
const listedNames = 10

// List joins names for a message of one line. Of a long list, it shows the first names and counts the others.
func List(names []string) string {
	text := Line(strings.Join(names[:min(len(names), listedNames)], ", "))
	if more := len(names) - listedNames; more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}
