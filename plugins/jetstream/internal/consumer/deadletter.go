package consumer

import (
	"cmp"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/internal/base/reserved"
	"github.com/trellismq/trellis/internal/core/origin"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/nanotime"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/transform"
)

// Headers that say where a dead letter comes from and why.
const (
	headerDeadStream     = "Trellis-Stream"
	headerDeadSubject    = origin.SubjectField
	headerDeadSequence   = "Trellis-Sequence"
	headerDeadConsumer   = "Trellis-Consumer"
	headerDeadDeliveries = "Trellis-Deliveries"
	headerDeadReason     = "Trellis-Reason"
)

const (
	maxDeadLettersInFlight = 64
	deadLetterRetry        = 5 * time.Second
	// deadLetterPause is the wait for room among the account's copies, and assumedLetter the size of an unread one.
	deadLetterPause = 20 * time.Millisecond
	assumedLetter   = 1 << 20
	maxReasonLength = 1024 // bytes of a client's +TERM reason that a dead letter keeps
)

var errNoDeadLetterStream = errors.New("no stream captures the subject")

// deadLetters publishes the messages that reached max_deliver or were terminated to the dead-letter subject. The engine
// retains each message until a stream has acknowledged its copy. The consumer's goroutine owns all fields but warnedAt.
type deadLetters struct {
	consumer *Consumer
	subject  string // empty if the consumer has none
	queued   []engine.Event
	inFlight map[uint64]engine.Event // published and not acknowledged, by stream sequence
	charged  map[uint64]int64        // bytes of those in flight, in the account's budget
	retryAt  int64                   // when to publish those in flight again
	warnedAt int64                   // when a rejection was last logged; owned by the stream's service goroutine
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

// configure sets the dead-letter subject. Publish acks arrive on <inbox prefix><stream>.<consumer>.<sequence>.
func (d *deadLetters) configure(to string) {
	if to != "" && d.subject == "" {
		c := d.consumer
		d.releaseAll()
		d.inFlight = make(map[uint64]engine.Event)
		d.charged = make(map[uint64]int64)
		acks := wire.InboxPrefix + c.env.Name + ".*.*"
		if err := c.set.service.SubscribeTagged(tagDeadLetterAck, c.env.Account, acks, ""); err != nil {
			c.env.Log.Error("Failed to subscribe to dead-letter acknowledgements", "error", err)
		}
	}
	d.subject = to
}

func (d *deadLetters) add(e engine.Event) {
	if _, known := d.inFlight[e.Seq]; !known && d.subject != "" {
		d.queued = append(d.queued, e)
	}
}

// tick publishes queued and overdue dead letters, and returns when to call it again.
func (d *deadLetters) tick(now int64) int64 {
	if len(d.inFlight) > 0 && d.retryAt <= now {
		d.queued = slices.AppendSeq(d.queued, maps.Values(d.inFlight))
		clear(d.inFlight)
		d.releaseAll()
	}
	var firstErr error
	next := int64(nanotime.Never)
	for len(d.queued) > 0 && len(d.inFlight) < maxDeadLettersInFlight && !d.consumer.stopped {
		e := d.queued[0]
		hadRoom := d.charge(e.Seq, assumedLetter)
		if !hadRoom {
			d.charge(e.Seq, 0)
			next = now + int64(deadLetterPause)
			break
		}
		d.queued = d.queued[1:]
		sent, err := d.publish(e)
		d.charge(e.Seq, sent)
		firstErr = cmp.Or(firstErr, err)
		d.inFlight[e.Seq] = e
		d.retryAt = now + int64(deadLetterRetry)
	}
	if c := d.consumer; firstErr != nil {
		c.env.Log.Warn("Failed to publish dead letters",
			"consumer", c.name, "subject", d.subject, "error", redact.Rejection(firstErr))
	}
	if len(d.inFlight) == 0 {
		return next
	}
	return min(next, d.retryAt)
}

// charge sets the bytes that a dead letter has in flight, and reports whether the account had room for more.
func (d *deadLetters) charge(seq uint64, bytes int64) (hadRoom bool) {
	hadRoom = d.consumer.env.Budget().AddInFlight(bytes - d.charged[seq])
	if bytes == 0 {
		delete(d.charged, seq)
	} else {
		d.charged[seq] = bytes
	}
	return hadRoom
}

func (d *deadLetters) releaseAll() {
	for seq := range d.charged {
		d.charge(seq, 0)
	}
}

// publish sends one dead letter, and returns its size. A message that has left the stream counts as done.
func (d *deadLetters) publish(e engine.Event) (bytes int64, err error) {
	c := d.consumer
	var page storage.Frame
	_, err = c.engine.Stream().Get(c.ctx, &engine.Lookup{Seq: e.Seq}, &page)
	if errors.Is(err, engine.ErrNotFound) {
		c.engine.DeadLettered(e.Seq)
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	m := &page.Records[0]
	id := c.shortPath + strconv.FormatUint(e.Seq, 10)
	w := header.New(nil)
	w.Copy(m.Header, func(name []byte) bool { return header.HasPrefix(name, "Nats-") }) // meant for this stream only
	w.Add(headerDeadStream, c.env.Name)
	w.AddBytes(headerDeadSubject, m.Subject)
	w.AddUint(headerDeadSequence, m.Seq)
	w.Add(headerDeadConsumer, c.name)
	w.AddUint(headerDeadDeliveries, uint64(e.Attempts))
	w.Add(headerDeadReason, deadLetterReason(e))
	w.Add(wire.HeaderMsgID, "dead."+id)
	delegate := c.env.Delegate()
	copied := transform.Message{Subject: []byte(d.subject), Header: w.End(), Payload: m.Payload}
	copied, err = delegate.AdmitRequest(c.ctx, copied, delegate.PassedOn(m.Subject))
	if err != nil {
		return 0, err
	}
	letter := []broker.Outgoing{
		{Subject: copied.Subject, Reply: []byte(wire.InboxPrefix + id), Header: copied.Header, Body: copied.Payload},
	}
	if err := c.set.service.Send(c.env.Account, letter); err != nil {
		return 0, err
	}
	if !letter[0].Reached {
		return 0, errNoDeadLetterStream
	}
	return int64(len(copied.Header) + len(copied.Payload)), nil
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
	return printable.Line(strings.ToValidUTF8(e.Reason[:min(len(e.Reason), maxReasonLength)], ""))
}

// handleDeadLetterAck releases a message once its dead letter is stored. After any other response, tick retries.
func (s *Set) handleDeadLetterAck(m *broker.Message) {
	tokens := strings.Split(string(m.Subject), ".")
	c, err := s.Get(tokens[len(tokens)-2])
	if err != nil {
		return
	}
	var ack struct {
		Stream string     `json:"stream"`
		Error  *api.Error `json:"error"`
	}
	if err := json.Unmarshal(m.Body(), &ack); err != nil || ack.Error != nil || ack.Stream == "" {
		if now := s.env.Now(); ack.Error != nil && now-c.deadLetters.warnedAt >= int64(deadLetterRetry) {
			c.deadLetters.warnedAt = now
			s.env.Log.Warn("A stream rejects dead letters",
				"consumer", c.name, "destination", ack.Stream, "error", redact.Rejection(ack.Error))
		}
		return
	}
	seq := wire.ParseSequence([]byte(tokens[len(tokens)-1]))
	c.engine.DeadLettered(seq)
	c.post(func() {
		delete(c.deadLetters.inFlight, seq)
		c.deadLetters.charge(seq, 0)
	})
}
