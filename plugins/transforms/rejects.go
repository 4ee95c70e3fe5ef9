package transforms

import (
	"bytes"
	"log/slog"
	"strings"
	"sync"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/passage"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/internal/core/contract"
	"github.com/trellismq/trellis/internal/core/drops"
	"github.com/trellismq/trellis/internal/core/msgtrace"
	"github.com/trellismq/trellis/internal/core/origin"
	"github.com/trellismq/trellis/internal/core/pipeline"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

// The headers of the copy of a rejected message, beside pipeline.RejectedByHeader. Dead letters use the same names.
const (
	rejectSubjectHeader = origin.SubjectField
	rejectReasonHeader  = "Trellis-Reason"
)

const (
	// maxRejectReason limits the reason in a copy, in bytes.
	maxRejectReason = 1024
	// maxPendingRejects limits the memory of one account's copies that wait to be published. A larger copy is accepted
	// if none is waiting.
	maxPendingRejects = 32 << 20
	// rejectOverhead is the memory of a waiting copy beside its header and payload.
	rejectOverhead = 160
)

// copyRejects makes a stage publish copies of the messages that it rejects, if p has rejects_to. The stage skips that
// subject, where it would reject them again.
func (t *Transforms) copyRejects(p *planned, stage *passage.Stage) {
	if p.RejectsTo == "" {
		return
	}
	name, to := p.Name, []byte(p.RejectsTo)
	stage.RejectsTo = p.RejectsTo
	selects := stage.Concerns
	stage.Concerns = func(account string, connection auth.ConnectionType, subject []byte) bool {
		return !bytes.Equal(subject, to) && selects(account, connection, subject)
	}
	stage.Rejected = func(account string, m transform.Message, reason string) {
		if msgtrace.MayRequest(m.Header, false) && msgtrace.ParseHeaders(m.Header).TraceOnly() {
			return
		}
		if t.rejects.repeated.seen(account, name, &m) {
			return
		}
		rejected := broker.Outgoing{Subject: to, Header: rejectHeader(name, &m, reason), Body: bytes.Clone(m.Payload)}
		t.rejects.add(account, rejected)
	}
}

// rejectHeader returns the header of the copy of m. It leaves out malformed fields, those that would instruct a stream
// or MQTT, and those that the copy sets itself.
func rejectHeader(name string, m *transform.Message, reason string) []byte {
	w := header.New(nil)
	for key, value := range header.Fields(m.Header) {
		text := strings.ReplaceAll(string(value), "\x00", " ")
		switch {
		case origin.IsField(key): // m is a copy itself
			w.Add(origin.Field, text)
		case keepsField(string(key)):
			w.Add(string(key), text)
		}
	}
	w.AddBytes(rejectSubjectHeader, m.Subject)
	w.Add(rejectReasonHeader, printable.Line(reason[:min(len(reason), maxRejectReason)]))
	w.Add(pipeline.RejectedByHeader, name)
	return w.End()
}

func keepsField(name string) bool {
	if name == "" || strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return false
	}
	for _, own := range []string{rejectSubjectHeader, rejectReasonHeader, pipeline.RejectedByHeader} {
		if strings.EqualFold(name, own) {
			return false
		}
	}
	return !strings.HasPrefix(name, "Nats-") && !strings.HasPrefix(name, "Nmqtt-")
}

// rejectPublisher publishes the copies of rejected messages. A rejection happens in the middle of a delivery, which
// must not start another one, so each account with waiting copies has a goroutine.
type rejectPublisher struct {
	broker   func() *broker.Broker
	log      *slog.Logger
	repeated repeatedRejects

	mu     sync.Mutex
	queues map[string]*rejectQueue // by account; an entry exists while its goroutine runs
}

// rejectQueue holds the waiting copies of one account.
type rejectQueue struct {
	copies []broker.Outgoing
	bytes  int
	lost   int // copies that did not fit
}

func (p *rejectPublisher) add(account string, rejected broker.Outgoing) {
	p.mu.Lock()
	defer p.mu.Unlock()
	q := p.queues[account]
	if q == nil {
		q = new(rejectQueue)
		p.queues[account] = q
		go p.drain(account)
	}
	size := len(rejected.Header) + len(rejected.Body) + rejectOverhead
	if q.bytes > 0 && q.bytes+size > maxPendingRejects {
		q.lost++
		return
	}
	q.copies = append(q.copies, rejected)
	q.bytes += size
}

// take empties an account's queue. If it was empty, take removes it, and the caller's goroutine must end.
func (p *rejectPublisher) take(account string) rejectQueue {
	p.mu.Lock()
	defer p.mu.Unlock()
	taken := *p.queues[account]
	*p.queues[account] = rejectQueue{}
	if len(taken.copies) == 0 {
		delete(p.queues, account)
	}
	return taken
}

// drain publishes an account's copies in order, until there are none.
func (p *rejectPublisher) drain(account string) {
	service, closed := p.broker().NewService(broker.ServiceOptions{Name: "rejects", Handle: func(*broker.Message) {}})
	if closed == nil {
		defer service.Close()
		contract.ServiceOf(service).SendForOthers()
	}
	for q := p.take(account); len(q.copies) > 0; q = p.take(account) {
		err := closed
		if err == nil {
			err = service.Send(account, q.copies)
		}
		if err != nil {
			p.log.Error("rejected messages were not copied", "account", account, "count", len(q.copies), "error", err)
		}
		if q.lost > 0 {
			contract.Of(p.broker()).Drops().Count(drops.RejectsFull, int64(q.lost))
			p.log.Error("rejected messages were not copied: too many are waiting", "account", account, "count", q.lost)
		}
	}
}
