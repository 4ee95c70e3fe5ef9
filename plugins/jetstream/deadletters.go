package jetstream

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/sdk/storage"
)

// deadLetterKey is the metadata of a consumer that names the subject at which messages are stored that it gives up on.
const deadLetterKey = "trellis.dead_letter"

// Headers of a message that was given up.
const (
	headerDeadStream     = "Trellis-Stream"
	headerDeadSubject    = "Trellis-Subject"
	headerDeadSequence   = "Trellis-Sequence"
	headerDeadConsumer   = "Trellis-Consumer"
	headerDeadDeliveries = "Trellis-Deliveries"
	headerDeadReason     = "Trellis-Reason"
)

const (
	mostLetters = 64              // that wait for an acknowledgement at a time
	letterPause = 5 * time.Second // before those without one are sent again
)

// deadLetters are messages that a consumer has given up on, on their way to the stream that is to keep them. The engine holds each one
// until that has acknowledged it. They belong to the consumer's goroutine.
type deadLetters struct {
	consumer *consumer
	subject  string // empty: there are none
	waiting  []engine.Event
	sent     map[uint64]engine.Event // without an acknowledgement, by sequence
	retry    int64                   // when they are sent again, Unix ns
	warned   int64                   // when a refusal was last logged, Unix ns; the service's goroutine has it
}

// configure says where dead letters go.
func (d *deadLetters) configure(to string) {
	s := d.consumer.stream
	if to != "" && d.subject == "" {
		d.sent = make(map[uint64]engine.Event)
		if err := s.service.SubscribeTagged(tagLetter, s.account, letterSubject+s.name+".*.*", ""); err != nil {
			s.log.Error("Nobody will hear that dead letters are stored", "error", err)
		}
	}
	d.subject = to
}

// checkDeadLetters tells why messages cannot be given up to the subject that a consumer names.
func checkDeadLetters(c *api.ConsumerConfig, stream *api.StreamConfig) error {
	to, wanted := c.Metadata[deadLetterKey]
	switch {
	case !wanted:
		return nil
	case !subject.ValidPublish(to) || strings.ContainsAny(to, " \t\r\n"):
		return api.ErrStreamInvalidConfig.With("dead letter subject is not valid")
	case stream.Captures(to):
		return api.ErrStreamInvalidConfig.With("dead letter subject belongs to the stream of the consumer")
	}
	return nil
}

// add takes a message that was given up.
func (d *deadLetters) add(e engine.Event) {
	if _, known := d.sent[e.Seq]; known || d.subject == "" {
		return
	}
	d.waiting = append(d.waiting, e)
}

// tick sends what can be sent, and returns when it wants to be called again.
func (d *deadLetters) tick(now int64) int64 {
	if len(d.sent) > 0 && d.retry <= now {
		for _, e := range d.sent {
			d.waiting = append(d.waiting, e)
		}
		clear(d.sent)
	}
	var failed error
	for len(d.waiting) > 0 && len(d.sent) < mostLetters {
		e := d.waiting[0]
		d.waiting = d.waiting[1:]
		failed = cmp.Or(failed, d.send(e))
		d.sent[e.Seq] = e
		d.retry = now + int64(letterPause)
	}
	if failed != nil {
		d.consumer.stream.log.Warn("Messages that were given up could not be stored", "consumer", d.consumer.name, "subject", d.subject, "error", failed)
	}
	if len(d.sent) == 0 {
		return never
	}
	return d.retry
}

// errNoStream: nobody listens at the subject of dead letters.
var errNoStream = errors.New("no stream has the subject")

// send publishes a message that was given up. One that is gone is settled.
func (d *deadLetters) send(e engine.Event) error {
	c := d.consumer
	var page storage.Frame
	_, err := c.stream.engine.Get(c.ctx, &engine.Lookup{Seq: e.Seq}, &page)
	if errors.Is(err, engine.ErrNotFound) {
		c.engine.Buried(e.Seq)
		return nil
	}
	if err != nil {
		return err
	}
	m := &page.Records[0]
	reason := e.Reason
	if reason == "" {
		reason = map[engine.EventKind]string{engine.Exhausted: "maximum deliveries", engine.Terminated: "terminated"}[e.Kind]
	}
	w := headerWriter{withoutDirections(nil, m.Header)}
	w.add(headerDeadStream, c.stream.name)
	w.add(headerDeadSubject, string(m.Subject))
	w.addNumber(headerDeadSequence, m.Seq)
	w.add(headerDeadConsumer, c.name)
	w.addNumber(headerDeadDeliveries, uint64(e.Attempts))
	w.add(headerDeadReason, headerText(reason))
	w.add("Nats-Msg-Id", "dead."+c.short+strconv.FormatUint(e.Seq, 10))
	reply := strconv.AppendUint([]byte(letterSubject+c.short), e.Seq, 10)
	letter := []broker.Outgoing{{Subject: []byte(d.subject), Header: w.end(), Body: m.Payload, Reply: reply}}
	if err := c.stream.service.Send(c.stream.account, letter); err != nil {
		return err
	}
	if !letter[0].Reached {
		return errNoStream
	}
	return nil
}

// maxReason is how many bytes of a client's reason a dead letter keeps.
const maxReason = 1024

// headerText makes a client's reason fit into one header line.
func headerText(reason string) string {
	reason = strings.ToValidUTF8(reason[:min(len(reason), maxReason)], "")
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, reason)
}

// withoutDirections appends a header block without the lines that would tell a stream what to do, and without its end.
func withoutDirections(dst, block []byte) []byte {
	dst = append(dst, headerLine...)
	for line := range bytes.Lines(block) {
		if name, _, found := bytes.Cut(line, []byte{':'}); found && !bytes.HasPrefix(name, []byte("Nats-")) {
			dst = append(dst, line...)
		}
	}
	return dst
}

// letterSubject begins the subjects at which streams say that they have stored a dead letter.
const letterSubject = "$JSC.R."

// buried takes the answer to a message that was given up.
func (s *consumers) buried(m *broker.Message) {
	tokens := strings.Split(string(m.Subject), ".")
	c, err := s.get(tokens[len(tokens)-2])
	if err != nil {
		return
	}
	var answer struct {
		Stream string     `json:"stream"`
		Error  *api.Error `json:"error"`
	}
	if err := json.Unmarshal(m.Body(), &answer); err != nil || answer.Error != nil || answer.Stream == "" {
		if now := s.stream.now(); answer.Error != nil && now-c.letters.warned >= int64(letterPause) {
			c.letters.warned = now
			s.stream.log.Warn("A stream refuses dead letters",
				"consumer", c.name, "destination", answer.Stream, "error", answer.Error)
		}
		return // it is sent again later
	}
	seq := parseSequence([]byte(tokens[len(tokens)-1]))
	c.engine.Buried(seq)
	c.do(func() { delete(c.letters.sent, seq) })
}
