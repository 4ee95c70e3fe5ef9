package consumer

import (
	"errors"
	"maps"
	"math"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/trellismq/trellis/core/delivery/forward"
	"github.com/trellismq/trellis/core/delivery/origin"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/internal/base/reserved"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/nanotime"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/transform"
)

// Headers that say where a dead letter comes from and why.
const (
	headerDeadStream     = "Trellis-Stream"
	headerDeadSubject    = origin.SubjectField
	headerDeadSequence   = "Trellis-Sequence"
	headerDeadConsumer   = origin.ConsumerField
	headerDeadDeliveries = "Trellis-Deliveries"
	headerDeadReason     = "Trellis-Reason"
)

const (
	deadLetterWindow = 64
)

// deadLetters publishes the messages that reached max_deliver or were terminated to the dead-letter subject. The engine
// retains each message until a stream has acknowledged its copy. The consumer's goroutine owns all fields but backlog.
type deadLetters struct {
	consumer *Consumer
	copier   *copier
	subject  string
	idPrefix string
	queued   []deadLetter
	isQueued map[uint64]bool // by sequence
	backlog  atomic.Uint64   // those that are queued or with the copier
}

type deadLetter struct {
	seq      uint64
	attempts int
	reason   string
}

// checkDeadLetterSubject validates the dead-letter subject of a configuration, if it has one.
func checkDeadLetterSubject(c *api.ConsumerConfig, stream *api.StreamConfig) error {
	to, ok := c.Metadata[metakey.DeadLetter]
	switch {
	case !ok:
		return nil
	case !subject.ValidPublish(to) || strings.ContainsAny(to, " \t\r\n"):
		return api.ErrStreamInvalidConfig.With("dead letter subject is not valid")
	case reserved.NoDelegation.Covers([]byte(to)):
		return api.ErrStreamInvalidConfig.With("dead letter subject belongs to a protocol of the server")
	case stream.Captures(to):
		return api.ErrStreamInvalidConfig.With("dead letter subject belongs to the stream of the consumer")
	}
	return nil
}

// configureDeadLetters sets the dead-letter subject, which is empty for none.
func (c *Consumer) configureDeadLetters(to string) {
	d := c.deadLetters.Load()
	if to == "" {
		if d != nil {
			d.copier.reset()
			c.deadLetters.Store(nil)
		}
		return
	}
	if d == nil {
		d = &deadLetters{
			consumer: c, idPrefix: forward.DeadLetterIDPrefix + c.fingerprint(""), isQueued: make(map[uint64]bool),
		}
		d.copier = newCopier(c, d, &c.set.deadLetterAcks, deadLetterWindow)
		d.copier.progress.warning = "Failed to publish dead letters"
		c.deadLetters.Store(d)
	}
	d.subject = to
}

// resume queues the dead letters that the engine has from before the consumer's start. d may be nil.
func (d *deadLetters) resume() {
	if d == nil {
		return
	}
	for _, m := range d.consumer.engine.Backup(math.MaxUint64).Unsettled {
		if !m.DeadLetter {
			continue
		}
		e := engine.Event{Kind: engine.Exhausted, Seq: m.Seq, Attempts: m.Attempts, Reason: m.Reason}
		if m.Terminated {
			e.Kind = engine.Terminated
		}
		d.add(e)
	}
}

// add queues a dead letter, unless the engine does not have it as one any more. d may be nil.
func (d *deadLetters) add(e engine.Event) {
	if d == nil || d.copier.has(e.Seq) {
		return
	}
	found := d.consumer.engine.Unacked(e.Seq, 1, func(engine.DeliveryStatus) bool { return true })
	if len(found) > 0 && found[0].Seq == e.Seq && found[0].State == "dead_letter" {
		d.queue(deadLetter{e.Seq, e.Attempts, deadLetterReason(e)})
	}
}

func (d *deadLetters) queue(letter deadLetter) {
	if !d.isQueued[letter.seq] {
		d.isQueued[letter.seq] = true
		d.queued = append(d.queued, letter)
	}
}

// dropFrom forgets the dead letters from a sequence on, as the engine does in a reset to it. d may be nil.
func (d *deadLetters) dropFrom(first uint64) {
	if d == nil {
		return
	}
	d.queued = slices.DeleteFunc(d.queued, func(letter deadLetter) bool { return letter.seq >= first })
	maps.DeleteFunc(d.isQueued, func(seq uint64, _ bool) bool { return seq >= first })
	d.copier.dropFrom(first)
}

// tick publishes queued and overdue dead letters, and returns when to call it again. d may be nil.
func (d *deadLetters) tick(now int64) int64 {
	if d == nil || d.consumer.stopped {
		return nanotime.Never
	}
	p := d.copier
	p.tick(now)
	for hadRoom := true; hadRoom && len(d.queued) > 0; {
		hadRoom = p.send(now, d.readQueued)
	}
	backlog := len(d.queued) + len(p.sent) + len(p.waiting)
	d.backlog.Store(uint64(backlog))
	if backlog == 0 {
		p.progress.idle()
	} else {
		p.progress.begin(now)
	}
	return p.dueAt()
}

// readQueued gives the copier up to limit dead letters, within about the bytes of assumedRead.
func (d *deadLetters) readQueued(limit int) {
	c := d.consumer
	lookups := make([]*engine.Lookup, min(limit, len(d.queued)))
	for i := range lookups {
		lookups[i] = &engine.Lookup{Seq: d.queued[i].seq}
	}
	group := engine.NewGetGroup(c.engine.Stream(), lookups)
	var page storage.Frame
	for i, bytes := 0, 0; i < len(lookups) && bytes < assumedRead/2; i++ {
		letter := d.queued[0]
		d.queued = d.queued[1:]
		delete(d.isQueued, letter.seq)
		_, err := group.Get(c.ctx, i, &page)
		var own storage.Frame // the copier holds the message beyond the next Get
		if err == nil {
			own.Add(&page.Records[0], storage.AllFields)
			bytes += page.Records[0].Size()
		}
		d.copy(letter, &own, err)
	}
}

// copy gives the copier a dead letter, with the result of its read. A message that has left the stream counts as done.
func (d *deadLetters) copy(letter deadLetter, page *storage.Frame, err error) {
	c := d.consumer
	var copied []transform.Message
	switch {
	case errors.Is(err, engine.ErrNotFound):
		c.engine.DeadLettered(letter.seq)
		return
	case err != nil:
		err = errors.New(wire.DescribeUnavailable(err))
	default:
		copied, err = d.format(letter, &page.Records[0])
	}
	pending := &pendingCopy{seq: letter.seq, attempts: letter.attempts, reason: letter.reason}
	d.copier.add(pending, copied, err)
}

func (d *deadLetters) format(letter deadLetter, m *storage.Record) ([]transform.Message, error) {
	c := d.consumer
	w := header.New(nil)
	w.Copy(d.consumer.env.ReadHeader(m.Subject, m.Header), isForOwnStream)
	w.Add(headerDeadStream, c.env.Name)
	w.AddBytes(headerDeadSubject, m.Subject)
	w.AddUint(headerDeadSequence, m.Seq)
	w.Add(headerDeadConsumer, c.name)
	w.AddUint(headerDeadDeliveries, uint64(letter.attempts))
	w.Add(headerDeadReason, letter.reason)
	w.AddBytes(wire.HeaderMsgID, copyID(d.idPrefix, m))
	copied := transform.Message{Subject: []byte(d.subject), Header: w.End(), Payload: m.Payload}
	return d.copier.admitCopy(copied, m.Subject)
}

func (d *deadLetters) stored(m *pendingCopy) { d.consumer.engine.DeadLettered(m.seq) }

// refused leaves a dead letter with the copier, since it has nowhere else to go.
func (d *deadLetters) refused(*pendingCopy, error) bool { return false }

// retry queues dead letters behind the others, so that those which keep failing block none.
func (d *deadLetters) retry(messages []*pendingCopy) {
	for _, m := range messages {
		d.queue(deadLetter{m.seq, m.attempts, m.reason})
	}
}

// deadLetterReason returns the client's reason, shortened and without control characters, or a default.
func deadLetterReason(e engine.Event) string {
	switch {
	case e.Reason != "":
	case e.Kind == engine.Exhausted:
		return "maximum deliveries"
	default:
		return "terminated"
	}
	return printable.Line(strings.ToValidUTF8(e.Reason[:min(len(e.Reason), engine.MaxReason)], ""))
}
