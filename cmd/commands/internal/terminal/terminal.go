package terminal

import (
	"fmt"
	"os"
	"strings"

	"golang.org/x/term"
)

// Is reports whether a stream is a terminal.
func Is(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// barWidth is the number of columns inside a bar.
const barWidth = 40

// Bar returns a progress bar for a fraction from 0 to 1, followed by the percentage.
func Bar(part float64) string {
	filled := min(max(int(part*barWidth), 0), barWidth)
	return fmt.Sprintf("[%s%s] %3.0f%%", strings.Repeat("=", filled), strings.Repeat(" ", barWidth-filled), 100*part)
}

// Size returns the columns and lines of out. ok is false if out is not a terminal.
func Size(out any) (columns, lines int, ok bool) {
	f, isFile := out.(*os.File)
	if !isFile {
		return 0, 0, false
	}
	columns, lines, err := term.GetSize(int(f.Fd()))
	return columns, lines, err == nil && columns > 0
}
