package transforms

import (
	"bytes"
	"log/slog"
	"strings"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/core/delivery/msgtrace"
	"github.com/trellismq/trellis/core/delivery/origin"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/passage"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

// The headers of the copy of a rejected message, beside pipeline.RejectedByHeader. Dead letters use the same names.
const (
	rejectSubjectHeader = origin.SubjectField
	rejectReasonHeader  = "Trellis-Reason"
)

// emptyRejectSubjectHeader takes the place of rejectSubjectHeader in a copy without a payload.
const emptyRejectSubjectHeader = "Trellis-Rejected-Subject"

// maxRejectReason limits the reason in a copy, in bytes.
const maxRejectReason = 1024

// copyRejects makes a stage publish copies of the messages that it rejects, if p has rejects_to. The stage skips that
// subject, where it would reject them again.
func (t *Transforms) copyRejects(p *planned, plan *Plan, stage *passage.Stage) {
	if p.RejectsTo == "" {
		return
	}
	name, to := p.Name, []byte(p.RejectsTo)
	omitsPayload := plan.omitsRejectedPayload(p)
	stage.RejectsTo = p.RejectsTo
	selects := stage.Concerns
	stage.Concerns = func(account string, connection auth.ConnectionType, subject []byte) bool {
		return !bytes.Equal(subject, to) && selects(account, connection, subject)
	}
	stage.Rejected = func(account string, m transform.Message, reason string) {
		if msgtrace.MayRequest(m.Header, false) && msgtrace.ParseHeaders(m.Header).TraceOnly() {
			return
		}
		if t.rejects.retries.repeats(account, name, retryID(&m), &m, transform.Rejected) {
			return
		}
		copied := transform.Publication{Subject: to}
		if omitsPayload(account) {
			copied.Header = emptyRejectHeader(name, m.Subject)
		} else {
			copied.Header = rejectHeader(name, &m, reason)
			copied.Payload = bytes.Clone(m.Payload)
		}
		t.rejects.queues.add(queueKey{account: account}, copied)
	}
}

// emptyRejectHeader returns the header of a copy without a payload. It has neither the message's fields nor the reason,
// which can have the same data. It names no origin, since a mask that selected the copy by that would fail on it.
func emptyRejectHeader(name string, subject []byte) []byte {
	w := header.New(nil)
	w.AddBytes(emptyRejectSubjectHeader, subject)
	w.Add(pipeline.RejectedByHeader, name)
	return w.End()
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

// rejectPublisher publishes the copies of rejected messages.
type rejectPublisher struct {
	broker  func() *broker.Broker
	log     *slog.Logger
	retries retries
	queues  sendQueues
}

func newRejectPublisher(b func() *broker.Broker, log *slog.Logger) *rejectPublisher {
	p := &rejectPublisher{broker: b, log: log}
	p.queues.drain = p.drain
	return p
}

// drain publishes an account's copies in order, until there are none.
func (p *rejectPublisher) drain(key queueKey, next func() queued) {
	account := key.account
	service, closed := p.broker().NewService(broker.ServiceOptions{Name: "rejects", Handle: func(*broker.Message) {}})
	if closed == nil {
		defer service.Close()
		contract.ServiceOf(service).SendForOthers()
	}
	for q := next(); len(q.messages) > 0; q = next() {
		copies := make([]broker.Outgoing, len(q.messages))
		for i, m := range q.messages {
			copies[i] = broker.Outgoing{Subject: m.Subject, Header: m.Header, Body: m.Payload}
		}
		err := closed
		if err == nil {
			err = service.Send(account, copies)
		}
		if err != nil {
			p.log.Error("rejected messages were not copied", "account", account, "count", len(copies), "error", err)
		}
		if q.lost > 0 {
			contract.Of(p.broker()).Drops().Count(drops.RejectsFull, int64(q.lost))
			p.log.Error("rejected messages were not copied: too many are waiting", "account", account, "count", q.lost)
		}
	}
}
