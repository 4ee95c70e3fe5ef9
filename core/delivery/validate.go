package delivery

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/header"
)

// Messages that did not pass the NATS parser may hold any text, from JSON requests, JWTs, plugins, stores or other
// protocols. These checks keep that text from breaking the protocol lines of receivers.

// Errors of [CheckSubjects] and [Message.Check].
var (
	ErrInvalidSubject = errors.New("invalid subject")
	ErrInvalidHeader  = errors.New("invalid header")
)

// CheckSubjects returns an error if a subject or reply cannot be written into a protocol line.
func CheckSubjects(name, reply []byte) error {
	for _, s := range [...][]byte{name, reply} {
		if subject.HasSeparator(s) {
			return fmt.Errorf("%w %.100q: has a blank or a line break", ErrInvalidSubject, s)
		}
	}
	return nil
}

// Check validates the subjects and the header block of m.
func (m *Message) Check() error {
	if m.HeaderSize > 0 && !header.Valid(m.Header()) {
		return ErrInvalidHeader
	}
	return CheckSubjects(m.Subject, m.Reply)
}

// SanitizeStored replaces each separator in a stored subject with '_'. Refusing such a message instead would block
// its consumers for good.
func SanitizeStored(name []byte) []byte {
	if !subject.HasSeparator(name) {
		return name
	}
	name = bytes.Clone(name)
	for i, c := range name {
		if subject.IsSeparator(c) {
			name[i] = '_'
		}
	}
	return name
}
