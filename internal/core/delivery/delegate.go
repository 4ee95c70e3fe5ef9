package delivery

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/internal/base/reserved"
	"github.com/trellismq/trellis/internal/core/origin"
	"github.com/trellismq/trellis/internal/core/pipeline"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

// A Delegate reads and publishes for the users of one account, under the transforms that apply to their own gets and
// publishes. A service needs one to get stored messages that transforms select: see [Target.ReadOriginals].
//
// The user's permissions are checked where its request enters the cluster, since no other server knows them.
type Delegate struct {
	dispatcher *Dispatcher
	account    string
	repeating  bool
}

// Delegate returns the delegate of an account.
func (d *Dispatcher) Delegate(account string) Delegate {
	return Delegate{dispatcher: d, account: account}
}

// Repeating returns the delegate that admits the retry of a rejected message. rejects_to gets no second copy of it.
func (g Delegate) Repeating() Delegate {
	g.repeating = true
	return g
}

// Ingest runs the ingest transforms on copied or scheduled messages. repeated has the indexes of those that are retried
// after a rejection, of which rejects_to gets no second copy.
func (g Delegate) Ingest(batch []transform.Message, repeated []int, result IngestResult) error {
	return g.dispatcher.ingest(g.account, batch, nil, repeated, result)
}

// IngestPublished is [Dispatcher.Ingest] in the delegate's account.
func (g Delegate) IngestPublished(batch []transform.Message, connections []uint64, result IngestResult) error {
	return g.dispatcher.Ingest(g.account, batch, connections, result)
}

// MarkCopy returns the header block for the copy of a message on another subject. If a transform on the way to
// receivers selects the message, the block names its origin.
func (g Delegate) MarkCopy(block, from, to []byte) []byte {
	p := g.dispatcher.pipeline.Load()
	if p == nil || bytes.Equal(from, to) || !selectedAt(p, egressHooks, g.account, from, nil) {
		return block
	}
	return origin.Add(block, from)
}

// MissedAfterRename returns the name of a transform on the way to receivers that selects a message on one subject, but
// not on the other. It returns "" if there is none.
func (g Delegate) MissedAfterRename(from, to []byte) (name string) {
	p := g.dispatcher.pipeline.Load()
	if p == nil {
		return ""
	}
	anyStage(p, egressHooks, func(s *pipeline.Stage) bool {
		if selects(s, g.account, from) && !selects(s, g.account, to) {
			name = s.Name
		}
		return name != ""
	})
	return name
}

// Passed reports whether a message needs no call of a publish transform.
type Passed func(*pipeline.Stage) bool

// PassedOn returns the Passed for the copy of a message that was published on a subject. Running a transform for both
// would, for example, encrypt twice.
func (g Delegate) PassedOn(subject []byte) Passed {
	return func(s *pipeline.Stage) bool { return s.Concerns(g.account, auth.Standard, subject) }
}

// Admit returns what the publish transforms make of a message that the server is about to publish for a user. Its
// publisher is unknown to them. The results are m itself or copies, and there are none if it was dropped. It may block.
func (g Delegate) Admit(ctx context.Context, m transform.Message, passed Passed) ([]transform.Message, error) {
	p := g.dispatcher.acquirePipeline()
	if p == nil {
		return []transform.Message{m}, nil
	}
	defer p.Release()
	a, err := g.dispatcher.Account(g.account)
	if err != nil {
		return nil, err
	}
	due := slices.DeleteFunc(slices.Clone(p.At(transform.OnPublish)), func(s pipeline.Stage) bool { return passed(&s) })
	chain := pipeline.NewChain(pipeline.New(due, nil), g.at(transform.OnPublish))
	run := pipeline.NewRun(chain, &ingestOwner{g.dispatcher, a})
	defer run.Release()
	run.Add(m, 0, 0, pipeline.MaxOutputs)
	if g.repeating {
		run.MarkRepeated(0)
	}
	run.Execute(ctx)
	if r, rejected := run.Rejection(0); rejected {
		r.Reason = fmt.Sprintf("%.512s", r.Reason)
		return nil, r
	}
	var outputs []transform.Message
	for _, item := range run.Outputs(0) {
		output := m
		if item.Changed != 0 {
			output.Subject = bytes.Clone(item.Subject)
			output.Header = bytes.Clone(item.Header)
			output.Payload = bytes.Clone(item.Payload)
		}
		outputs = append(outputs, output)
	}
	return outputs, nil
}

// Errors of [Delegate.AdmitRequest].
var (
	ErrProtocolSubject = errors.New("the subject belongs to a protocol of the server")
	ErrNotOneRequest   = errors.New("a publish transform has dropped or split the message")
)

// AdmitRequest is Admit for a request to a subject that a user or a transform has chosen. It must stay one message,
// since there is one response.
func (g Delegate) AdmitRequest(ctx context.Context, m transform.Message, passed Passed) (transform.Message, error) {
	if reserved.NoDelegation.Covers(m.Subject) {
		return m, ErrProtocolSubject
	}
	outputs, err := g.Admit(ctx, m, passed)
	switch {
	case err != nil:
		return m, err
	case len(outputs) != 1:
		return m, ErrNotOneRequest
	}
	return outputs[0], nil
}

// egressHooks are the hooks on the way to receivers.
const egressHooks = transform.OnExport | transform.OnImport | transform.OnDeliver

const allHooks = transform.OnPublish | transform.OnIngest | egressHooks

// clientTypes are the types of connection by which transforms can select clients.
var clientTypes = []auth.ConnectionType{
	auth.Standard, auth.WebSocket, auth.MQTT, auth.MQTTWS, auth.InProcess, auth.Module,
}

// selects reports whether a transform applies to a subject for any client of an account. A stage without a name only
// watches the messages.
func selects(s *pipeline.Stage, account string, name []byte) bool {
	return s.Name != "" &&
		slices.ContainsFunc(clientTypes, func(t auth.ConnectionType) bool { return s.Concerns(account, t, name) })
}

// anyStage reports whether test holds for a stage at one of the hooks.
func anyStage(p *pipeline.Pipeline, hooks transform.Hooks, test func(*pipeline.Stage) bool) bool {
	for ; hooks != 0; hooks &= hooks - 1 {
		stages := p.At(hooks & -hooks)
		for i := range stages {
			if test(&stages[i]) {
				return true
			}
		}
	}
	return false
}

// selectedAt reports whether a transform at one of the hooks selects a message by its subject, which may be nil, or by
// an origin.
func selectedAt(p *pipeline.Pipeline, hooks transform.Hooks, account string, name, block []byte) bool {
	origins := origin.Of(name, block)
	return anyStage(p, hooks, func(s *pipeline.Stage) bool {
		applies := func(name []byte) bool { return selects(s, account, name) }
		return name != nil && applies(name) || slices.ContainsFunc(origins, applies)
	})
}

// escapesByImport reports whether a transform of the receiving account selects a subject, but not what an import makes
// of it.
func escapesByImport(p *pipeline.Pipeline, hook transform.Hooks, account string, before, after []byte) bool {
	return !bytes.Equal(before, after) && anyStage(p, hook, func(s *pipeline.Stage) bool {
		return selects(s, account, before) && !selects(s, account, after)
	})
}
