package delivery

import (
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/reserved"
	"github.com/trellismq/trellis/sdk/transform"
)

// A reader is a module's client connection that reads streams for a user who has no right to. It gets stored messages
// before that user's permissions and transforms have been applied, so its reply subjects are closed to everybody else.

// withheldFromReader is the stored subject of the empty delivery that stands for one which may not cross to or from a
// leaf node.
const withheldFromReader = reserved.ReaderInbox + ".withheld"

// ReadForUser makes a client a reader. It must precede the client's first operation.
func (t *Target) ReadForUser() { t.readsOriginals = true }

func (t *Target) isReader() bool { return t != nil && t.subscriber != nil && t.readsOriginals }

// hookPoint describes the client or the leaf node connection of d to deliver transforms.
func (d *destination) hookPoint() pipeline.HookPoint {
	at := pipeline.HookPoint{Hook: transform.OnDeliver, Account: d.sub.account.name}
	if link := d.sub.target.leafLink(); link != nil {
		at.Connection = link.Type
		at.Subscriber = link.User
	} else {
		at.Connection = d.sub.target.subscriber.Type()
		at.Subscriber = d.sub.target.subscriber.User()
	}
	return at
}

// IsReaderSubject reports whether a subject is one on which readers get their responses and deliveries.
func IsReaderSubject(name []byte) bool { return header.HasPrefix(name, reserved.ReaderInbox+".") }
