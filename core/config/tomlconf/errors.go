package tomlconf

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/BurntSushi/toml"

	"github.com/trellismq/trellis/core/config/syntax"
	"github.com/trellismq/trellis/sdk/option"
)

// Causes that an Error can have, besides those of package syntax.
var (
	// ErrUndefined: nothing above has the variable's name, nor has the environment.
	ErrUndefined = errors.New("is defined neither earlier in the file nor in the environment")
	// ErrNotFinite: the value is an infinity or not a number.
	ErrNotFinite = errors.New("a float must be finite")
	// ErrInclude: include is neither a string nor a list of strings.
	ErrInclude = errors.New("include must be the name of a file or a list of names")
)

// Error reports what is wrong with a file, and where.
type Error struct {
	Pos option.Position
	Err error
}

// Error returns file:line:column and the cause.
func (e *Error) Error() string { return fmt.Sprintf("%s: %v", e.Pos, e.Err) }

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// syntaxError turns an error of the library into one with a position of ours.
func syntaxError(lines lines, err error) error {
	var parseErr toml.ParseError
	if !errors.As(err, &parseErr) {
		return &Error{Pos: lines.position(0), Err: err}
	}
	text := strings.TrimSuffix(parseErr.Message, ".") + likelyCause(lines.around(parseErr.Position.Start))
	return &Error{Pos: lines.position(parseErr.Position.Start), Err: errors.New(text)}
}

// likelyCause returns what to add to the library's error about a line, or "".
func likelyCause(line string) string {
	if r := syntax.FirstInvisible(line); r != 0 {
		return "; the line has " + syntax.NameInvisible(r) + ", which TOML allows only in strings and comments"
	}
	if regexp.MustCompile(`(?i)=\s*-?[0-9][0-9.]* ?([kmgt]i?b?|[mnu]?s|h)\b`).MatchString(line) {
		return `; in TOML, a size or duration needs quotes, as in "10GB"`
	}
	return ""
}
