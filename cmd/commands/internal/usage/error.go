package usage

import "fmt"

// Error is an error in the command line.
type Error struct{ Text string }

// Errorf makes an [Error].
func Errorf(format string, args ...any) error {
	return &Error{Text: fmt.Sprintf(format, args...)}
}

func (e *Error) Error() string { return e.Text }
