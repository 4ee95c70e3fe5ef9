package delivery

import (
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/reserved"
)

// A reader is a module's client connection that reads streams for a user who has no right to. It gets stored messages
// before that user's permissions and transforms have been applied, so its reply subjects are closed to everybody else.

// withheldFromReader is the stored subject of the empty delivery that stands for one which may not cross to or from a
// leaf node.
const withheldFromReader = reserved.ReaderInbox + ".withheld"

// ReadForUser makes a client a reader. It must precede the client's first operation.
func (t *Target) ReadForUser() { t.readsOriginals = true }

func (t *Target) isReader() bool { return t != nil && t.subscriber != nil && t.readsOriginals }

// IsReaderSubject reports whether a subject is one on which readers get their responses and deliveries.
func IsReaderSubject(name []byte) bool { return header.HasPrefix(name, reserved.ReaderInbox+".") }
