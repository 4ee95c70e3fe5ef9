package broker

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/core/protocol"
	"github.com/trellismq/trellis/core/subject"
)

// Messages of services and remotes do not pass the parser, and their subjects may come from JSON requests, headers,
// JWTs, plugins or a store. These checks keep such text from breaking the MSG lines of receivers.

var (
	errUnframeableSubject = errors.New("invalid subject")
	errUnframeableHeader  = errors.New("invalid header")
)

// checkSubjects returns an error if the subject or the reply cannot be written into a MSG line.
func checkSubjects(name, reply []byte) error {
	for _, s := range [...][]byte{name, reply} {
		if subject.HasSeparator(s) {
			return fmt.Errorf("%w %.100q: has a blank or a line break", errUnframeableSubject, s)
		}
	}
	return nil
}

// checkPublished validates a message that a service or a remote has built itself.
func checkPublished(m *Message) error {
	if m.HeaderSize > 0 && !protocol.ValidHeader(m.Header()) {
		return errUnframeableHeader
	}
	return checkSubjects(m.Subject, m.Reply)
}

// frameable returns a stored subject with '_' for each separator. Refusing the message instead would block its
// consumers for good.
func frameable(name []byte) []byte {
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
