package directget

import (
	"context"
	"errors"
	"slices"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/delivery/getresponse"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// maxArena is the largest arena, in bytes, that a responder keeps between requests.
const maxArena = 64 << 10

// responder holds the buffers in which one goroutine builds responses.
type responder struct {
	*Service
	inline *broker.Message  // the request, during an inline get; nil on the service goroutine
	group  *engine.GetGroup // if set, it has the next lookup at the index member
	member int
	page   storage.Frame
	out    []broker.Outgoing
	arena  []byte // headers and bodies of out; slices of it stay valid when it grows
}

// handle serves one request on the service goroutine. Single responses wait in out until finish.
func (r *responder) handle(m *broker.Message) {
	r.noteWorking()
	number := r.handled.Add(1)
	if len(m.Reply) == 0 {
		return
	}
	if number > r.awaited && r.following() { // one wait serves all requests that have arrived before it
		r.awaited, _ = r.service.Target().Sent()
		r.replica.WaitReadable(r.ctx)
	}
	g := parseGet(m)
	if HoldsDenied(r.stream, m.Header()) {
		g = get{reply: g.reply, refusal: "403 " + DeniedReason}
	}
	if r.needsGroup() {
		r.addToGroup(g)
	} else {
		r.serve(&g)
	}
}

func (r *responder) serve(g *get) {
	switch {
	case g.refusal != "":
		r.out = append(r.out, wire.Status(g.reply, g.refusal))
	case g.batch != nil:
		r.sendPages(r.impatient, g.lookup, g.batch)
	default:
		r.getOne(r.impatient, g.reply, g.lookup, g.noHeaders)
	}
}

// read fills the page with the result of a lookup.
func (r *responder) read(ctx context.Context, q *engine.Lookup) (engine.LookupResult, error) {
	group := r.group
	if group == nil {
		return r.stream.Get(ctx, q, &r.page)
	}
	r.group = nil
	return group.Get(ctx, r.member, &r.page)
}

// getOne responds with one message. If an inline lookup fails, it returns false without responding, so that the service
// goroutine can try again.
func (r *responder) getOne(ctx context.Context, reply []byte, q *engine.Lookup, noHeaders bool) (served bool) {
	if _, err := r.read(ctx, q); err != nil {
		if q.Now && !errors.Is(err, engine.ErrNotFound) {
			return false
		}
		if errors.Is(err, errWouldWait) {
			r.detachOne(reply, *q, noHeaders)
			return true
		}
		r.addError(reply, err, statusNotFound)
		return true
	}
	m := &r.page.Records[0]
	start := len(r.arena)
	r.arena = append(r.arena, m.Payload...) // the next request reuses the page before this response is sent
	response := broker.Outgoing{Subject: reply, Body: slices.Clip(r.arena[start:])}
	response.Header = r.headerOf(m, nil)
	response.Reply = r.mark(getresponse.Direct, noHeaders)
	r.out = append(r.out, response)
	return true
}

// mark returns the reply subject by which the requester's server finds a stored message in a response. That server also
// removes the headers if the request declines them.
func (r *responder) mark(form getresponse.Form, noHeaders bool) []byte {
	start := len(r.arena)
	r.arena = getresponse.AppendMark(r.arena, form, noHeaders)
	return slices.Clip(r.arena[start:])
}

// addError responds to a failed lookup. notFound is the status for an empty result.
func (r *responder) addError(reply []byte, err error, notFound string) {
	status := notFound
	switch {
	case errors.Is(err, engine.ErrTooMany):
		status = statusTooManyResults
	case !errors.Is(err, engine.ErrNotFound):
		if r.ctx.Err() == nil { // otherwise Close has interrupted it
			r.env.Log.Warn("A direct get failed", "error", err)
		}
		status = "500 " + wire.Redact(err).Error()
	}
	r.out = append(r.out, wire.Status(reply, status))
}

// headerOf returns a message's stored headers plus its location. b is nil unless the message is part of a batch.
func (r *responder) headerOf(m *storage.Record, b *batchState) []byte {
	start := len(r.arena)
	w := header.Extend(r.arena, r.env.ReadHeader(m.Subject, m.Header))
	wire.AddStoredAt(&w, r.env.Name, m.Subject, m.Seq, m.Time)
	if b != nil {
		w.AddUint(wire.HeaderNumPending, b.pending)
		w.AddUint(wire.HeaderLastSequence, b.lastSeq)
	}
	r.arena = w.End()
	return slices.Clip(r.arena[start:])
}

// finish sends the collected responses and releases an oversized arena.
func (r *responder) finish() {
	r.flush()
	if cap(r.arena) > maxArena {
		r.arena = nil
	}
}

func (r *responder) flush() {
	switch {
	case len(r.out) == 0:
		return
	case r.inline == nil:
		r.env.Send(r.service, r.out)
	default:
		if err := r.service.Answer(r.inline, r.out); err != nil {
			r.env.Log.Debug("Failed to respond to a direct get", "error", err)
		}
	}
	clear(r.out)
	r.out, r.arena = r.out[:0], r.arena[:0]
}
