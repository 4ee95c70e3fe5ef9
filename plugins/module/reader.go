package module

import (
	"context"
	"errors"
	"net"

	"github.com/trellismq/trellis/internal/base/reserved"
	"github.com/trellismq/trellis/sdk/transform"
)

// ReaderInbox is the inbox prefix of a [Reader]'s connection. Only such connections get the messages below it, and
// those that clients publish there are not delivered.
const ReaderInbox = reserved.ReaderInbox

// Errors of a [Reader].
var (
	// ErrCallerGone means that the caller's connection is closed.
	ErrCallerGone = errors.New("the caller's connection is closed")
	// ErrMayNotSubscribe means that the caller's permissions do not allow a subscription to the subject.
	ErrMayNotSubscribe = errors.New("the caller may not subscribe to the subject")
)

// Reader lets a module show a caller the stored messages that the caller's own subscription to a subject would have
// got, without any right of the caller to JetStream. The module decides which streams allow that. Each call uses the
// current permissions and transforms. It is safe for concurrent use.
type Reader interface {
	// InProcessConn opens a connection to the caller's account, with the user "module:NAME". It may only read the info
	// of streams, and create, pull from and delete consumers, with an inbox below ReaderInbox. It may not use the
	// account's service imports. No deliver transform has seen its messages, so show them only through Deliver.
	InProcessConn() (net.Conn, error)
	// Check returns ErrCallerGone, ErrMayNotSubscribe or nil. It may wait for an authorizer, and returns another error
	// if that cannot answer.
	Check() error
	// Deliver calls take once with what the caller gets of a stored message, which may be nothing. Otherwise it returns
	// an error of Check, or that of a transform that has failed. It may block.
	Deliver(ctx context.Context, m transform.Message, take func([]transform.Message)) error
}
