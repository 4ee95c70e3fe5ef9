package option

import (
	"fmt"
	"time"
)

// Position is a location in a configuration file. Line counts from 1. Column counts bytes, from 0 on line 1 and from 1
// on later lines, as in nats-server. The zero Position means "not from a file" (a flag, the environment, a program).
type Position struct {
	File   string
	Line   int
	Column int
}

// IsZero reports whether p is not a position in a file.
func (p Position) IsZero() bool { return p.File == "" && p.Line == 0 }

// String renders p as file:line:column.
func (p Position) String() string {
	return fmt.Sprintf("%s:%d:%d", p.File, p.Line, p.Column)
}

// Kind is the type of a configuration value.
type Kind uint8

// The kinds a Value can have. Durations and sizes are written as strings or
// integers; the option that reads them gives them their meaning.
const (
	Invalid Kind = iota
	String
	Bool
	Int
	Float
	Time
	List
	Map
)

// Notation says how a value was written in the NATS language, for an option that reads null or a number without a
// unit. Most values have the zero Notation.
type Notation uint8

const (
	// JSONNotation is that of a value after a key in double quotes and a colon, also within a list. A String has it
	// only if it is an unquoted null.
	JSONNotation Notation = iota + 1
	// AmbiguousNotation is that of an Int with a suffix, such as 5m, and of any other unquoted null.
	AmbiguousNotation
)

// Value is one node of a configuration tree. Exactly the member that Kind names
// is meaningful. A Value is immutable once its parser has returned it, and may
// be shared: a variable that is referenced twice yields the same Value twice.
type Value struct {
	Kind     Kind
	Notation Notation
	// Pos is where the value was written: for the value of a field the position
	// of its key, for a list element the position of the element.
	Pos Position

	// Text also holds the literal of a Float that a float64 may not preserve.
	Text  string
	Bool  bool
	Int   int64
	Float float64
	Time  time.Time
	List  []*Value
	// Fields holds the entries of a Map in the order written. Keys are unique
	// (a later entry replaces an earlier one, keeping the later position) and
	// keep the case they were written in.
	Fields []Field
	// Variable is set for a value from the environment that string options take literally, that is empty or an
	// address without a host, or that is only a part of the variable's text. It is also set for a variable's name in
	// quotes.
	Variable *Variable
	// Invisible is the character, such as a no-break space, that a string begins or ends with although an editor does
	// not show it. It is 0 if there is none, or if it was written as an escape sequence.
	Invisible rune
	// EmptyInclude is set for a Map or List with an include that has added nothing to it.
	EmptyInclude bool
	// BlankInclude is set for a Map that lacks an included file, or has one without any text, not even a comment.
	BlankInclude bool
	// OptionalInclude is set for a Map with an include that is optional or a pattern, so that a file may be missing.
	OptionalInclude bool
	// FileTexts holds, by path, the texts that ${file:PATH} references have yielded. Only the root of a tree has it.
	FileTexts map[string]string

	remainder *remainder // set by Table.Rest
}

// Field is one entry of a Map.
type Field struct {
	Key string
	Pos Position
	// Referenced is true when the key was used as a variable somewhere, which
	// exempts it from being reported as an unknown field.
	Referenced bool
	Value      *Value
	// Replaced is the earlier entry with the same key that this one has replaced, or nil.
	Replaced *Field
}
