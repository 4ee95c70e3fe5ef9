package directget

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/delivery/getresponse"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/nanotime"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

const (
	// maxSubjects is how many subjects a multi_last request may match.
	maxSubjects = 1024
	// defaultMaxBytes limits the response to a batch request without max_bytes.
	defaultMaxBytes = 64 << 20

	// A batch is read from the store and sent in pages of this size.
	pageMessages = 256
	pageBytes    = 1 << 20
)

// batchState tracks a response of several messages.
type batchState struct {
	reply        []byte
	notFound     string // the status for an empty result
	noHeaders    bool
	messagesLeft int
	bytesLeft    int

	lastSeq uint64 // of the last message sent; 0 before the first
	pending uint64 // matching messages after that one
	total   uint64 // matching messages at the start
	upToSeq uint64 // for multi_last: the stream's last sequence when the first page was read
}

// getBatch asks for consecutive matching messages.
func getBatch(reply []byte, request *api.MsgGetRequest) get {
	q := Lookup(request)
	q.Select, q.Count = engine.From, true
	return getPages(q, &batchState{
		reply: reply, notFound: statusNotFound, noHeaders: request.NoHeaders,
		messagesLeft: request.Batch, bytesLeft: cmp.Or(request.MaxBytes, defaultMaxBytes),
	})
}

// getLastOfEach asks for the last message of each matching subject.
func getLastOfEach(reply []byte, request *api.MsgGetRequest) get {
	q := &engine.Lookup{
		Select: engine.LatestOfEach, Filters: request.MultiLast, Seq: request.Seq, UpTo: request.UpToSeq,
		Subjects: maxSubjects,
	}
	if request.StartTime != nil {
		q.Since = nanotime.Clamp(*request.StartTime)
	}
	if request.UpToTime != nil {
		q.Before = nanotime.Clamp(*request.UpToTime)
	}
	return getPages(q, &batchState{
		reply: reply, notFound: statusNoResults,
		messagesLeft: cmp.Or(request.Batch, maxSubjects), bytesLeft: cmp.Or(request.MaxBytes, defaultMaxBytes),
	})
}

func getPages(q *engine.Lookup, b *batchState) get {
	b.limitPage(q)
	return get{reply: b.reply, lookup: q, batch: b}
}

func (b *batchState) limitPage(q *engine.Lookup) {
	q.Messages, q.Bytes = min(b.messagesLeft, pageMessages), min(b.bytesLeft, pageBytes)
}

// sendPages sends the result of a lookup page by page, then the end-of-batch status.
func (r *responder) sendPages(ctx context.Context, q *engine.Lookup, b *batchState) {
	for b.messagesLeft > 0 && b.bytesLeft > 0 {
		b.limitPage(q)
		found, err := r.read(ctx, q)
		if q.Select == engine.LatestOfEach { // all pages show the stream as the first one saw it
			b.upToSeq = cmp.Or(b.upToSeq, found.UpTo)
			q.UpTo, q.Before = b.upToSeq, time.Time{}
		}
		if errors.Is(err, errWouldWait) {
			r.detach(func(ctx context.Context, r *responder) { r.sendPages(ctx, q, b) })
			return
		}
		if err != nil {
			if !errors.Is(err, engine.ErrNotFound) || b.lastSeq == 0 && found.Subjects == 0 {
				r.addError(b.reply, err, b.notFound) // an end-of-batch status would pass for a complete result
				return
			}
			break // the client has already had every page, or the rest was removed meanwhile
		}
		if b.pending = found.Left + uint64(len(r.page.Records)); b.lastSeq == 0 {
			b.total = b.pending
		}
		for i := range r.page.Records {
			r.addToBatch(b, &r.page.Records[i])
		}
		r.flush() // before the page is reused
		if b.pending == 0 {
			break
		}
		q.Seq, q.Since = b.lastSeq+1, time.Time{}
	}
	r.endBatch(b)
}

func (r *responder) addToBatch(b *batchState, m *storage.Record) {
	b.pending--
	response := broker.Outgoing{Subject: b.reply, Body: m.Payload}
	response.Header = r.headerOf(m, b)
	response.Reply = r.mark(getresponse.Batch, b.noHeaders)
	r.out = append(r.out, response)
	b.lastSeq = m.Seq
	b.messagesLeft--
	b.bytesLeft -= m.Size()
}

func (r *responder) endBatch(b *batchState) {
	if b.noHeaders { // nats-server counts down only while it writes headers
		b.pending = b.total
	}
	w := wire.NewStatus(statusEndOfBatch)
	w.AddUint(wire.HeaderNumPending, b.pending)
	w.AddUint(wire.HeaderLastSequence, b.lastSeq)
	if b.upToSeq != 0 {
		w.AddUint(wire.HeaderUpToSequence, b.upToSeq)
	}
	r.out = append(r.out, broker.Outgoing{Subject: b.reply, Header: w.End()})
}
