package transform

import (
	"context"
	"errors"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
)

// Driver opens transformers. One Driver value serves the whole process and is safe for concurrent use.
//
// Life cycle: Describe may be called at any time, even without Open, and always returns the same description. Open is
// called once per generation: at start, and on each reload that changes the driver's settings. The new Transformer is
// opened while the old one is still in use. The old one is closed when its last call has returned and every batch that
// it has begun is complete. A failed Open leaves nothing behind.
type Driver interface {
	Describe() Description
	Open(ctx context.Context, settings *option.Settings, h host.Host) (Transformer, error)
}

// Transformer transforms batches of messages. Transform is called concurrently, on the goroutines that serve
// connections unless the driver declares [Waits]. Each message source has at most one batch in flight. Transform must
// not modify the batch, must not retain the batch or the answer, and must return when ctx ends.
//
// An error applies to the messages that have no result yet. Unless the driver declares Effects, the host may retry them
// in smaller batches to find the message that causes it. Messages that still have no result are passed, dropped or
// rejected, as the operator has configured. The same applies if Transform returns nil but leaves messages without a
// result. An error that wraps [ErrUnavailable] means that no message caused the failure.
//
// Close is called once, after every Transform call has returned.
type Transformer interface {
	Transform(ctx context.Context, batch *Batch, answer *Answer) error
	Close(ctx context.Context) error
}

// ErrUnavailable means that the transformer cannot process any message at present, for example because its process has
// exited. The messages were not processed.
var ErrUnavailable = errors.New("transformer is unavailable")

// Description describes a driver. The host checks every answer against it, and treats a violation as an error.
type Description struct {
	Name    string // the name in the configuration, in lower case
	Summary string // one line for listings
	// Hooks are the points on the message path where the driver can run.
	Hooks Hooks
	// Reads are the message parts that the driver uses; the host clears the others. Writes are the parts that it may
	// change, out of Subject, Reply, Header and Payload.
	Reads, Writes Parts
	// Dependence declares the inputs that a result may depend on.
	Dependence Dependence
	// State declares whether a transformer keeps state between batches.
	State State
	// Effects declares that a call has side effects, so a batch must never be retried after a call whose outcome is
	// unknown.
	Effects bool
	// Expansion is the maximum number of messages that may replace one message, up to [MaxExpansion]. 0 means 1.
	Expansion int
	// Deployable lets users deploy a compiled-in driver to a running server, with settings of their choice. Set it only
	// if no setting can reach the server's files or network. A setting named "file" is refused for them.
	Deployable bool
	// Options describes the driver's settings. It may be nil if there are none.
	Options      *option.Table
	Capabilities Capability
}

// MaxExpansion is the maximum of Description.Expansion.
const MaxExpansion = 1024

// MostExpansion is the largest Description.Expansion that servers before release 0.11 accept. A split into more parts
// may not have more bytes than this many messages of the maximum payload.
const MostExpansion = 256

// Capability is a bit set of optional driver features. The host uses only the features that a driver declares, and
// never detects one by type assertion.
type Capability uint32

// The capabilities.
const (
	// Waits means that a call may block on something outside the process. The host then gives each call a deadline, and
	// never makes it on a goroutine that serves a connection.
	Waits Capability = 1 << iota
	// Rereads makes every reload open the driver again, because its settings refer to external state that may have
	// changed, such as files.
	Rereads
)

// Dependence says which inputs a result depends on, in addition to the account, the connection type and the subscriber.
type Dependence uint8

// The kinds of dependence.
const (
	// OnMessage means that the result may depend on any part of the message. The transformer sees every message.
	OnMessage Dependence = iota
	// OnSubject means that the result depends only on the subject. The host calls the transformer once, with a message
	// that has only a subject, and caches the result.
	OnSubject
	// OnSubjectAndRandom means that the subject determines a set of weighted alternatives. The host caches them and
	// picks one at random for each message; see [Answer.Share].
	OnSubjectAndRandom
)

// String names the dependence.
func (d Dependence) String() string {
	switch d {
	case OnMessage:
		return "message"
	case OnSubject:
		return "subject"
	case OnSubjectAndRandom:
		return "subject+random"
	}
	return "unknown dependence"
}

// State says whether a transformer keeps state between batches.
type State uint8

// The kinds of state.
const (
	// Stateless means that earlier batches do not affect results. Any instance may process any batch.
	Stateless State = iota
	// Stateful means that they may. A runtime with several instances of a transformer does not share an instance
	// between accounts.
	Stateful
)
