//go:build integration

package paths

import (
	"fmt"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
)

// stream is a stream with the connection that has created it.
type stream struct {
	jetstream.Stream
	nc *nats.Conn
}

// reader prepares to read a stream. next returns the next payload.
type reader func(c cell, s stream) (next func() string)

// addStream creates a stream in a user's account.
func (p place) addStream(c cell, user string, config jetstream.StreamConfig) stream {
	config.Storage, config.AllowDirect = jetstream.MemoryStorage, true
	if p(user).GatewayName != "" {
		config.Placement = &jetstream.Placement{Tags: []string{streamTag}}
	}
	s := stream{nc: connect(c, p.url(user), user)}
	js := must(jetstream.New(s.nc))(c)
	poll.Until(c, func() (err error) { // a cluster must elect its leader first
		s.Stream, err = js.CreateStream(c.Context(), config)
		return err
	})
	return s
}

// originals is the stream that stores the cell's subjects.
func (c cell) originals() jetstream.StreamConfig {
	return jetstream.StreamConfig{Name: c.id, Subjects: []string{c.subject("*")}}
}

// fromStream returns a receiver that stores the cell's subjects in a stream, and reads that.
func fromStream(p place, read reader) receiver {
	return func(c cell, user string, _ ...string) func() string {
		return read(c, p.addStream(c, user, c.originals()))
	}
}

// pullWith reads with a pull consumer.
func pullWith(config jetstream.ConsumerConfig) reader {
	return func(c cell, s stream) func() string {
		consumer := must(s.CreateConsumer(c.Context(), config))(c)
		return func() string { return string(must(consumer.Next(jetstream.FetchMaxWait(patience)))(c).Data()) }
	}
}

var pull = pullWith(jetstream.ConsumerConfig{Durable: "pull"})

func push(c cell, s stream) func() string {
	sub := natsgo.Subscribe(c.T, s.nc, nats.NewInbox())
	must(s.CreatePushConsumer(c.Context(), jetstream.ConsumerConfig{Durable: "push", DeliverSubject: sub.Subject}))(c)
	return payloads(c, sub)
}

// first waits for the stream's first message that its user is not denied.
func (s stream) first(c cell) (m *jetstream.RawStreamMsg) {
	seq := uint64(1)
	poll.Until(c, func() (err error) {
		m, err = s.GetMsg(c.Context(), seq)
		if err != nil && strings.Contains(err.Error(), "Permissions Violation") {
			seq++
		}
		return err
	})
	return m
}

// get reads the stream's first message, with a direct get or with STREAM.MSG.GET.
func get(direct bool) reader {
	return func(c cell, s stream) func() string {
		s.CachedInfo().Config.AllowDirect = direct // the library chooses by this
		return func() string { return string(s.first(c).Data) }
	}
}

// directGet reads the first response to a direct get, on a reply subject that is no inbox. FIRST in the
// request stands for the sequence of [stream.first].
func directGet(request string) reader {
	return func(c cell, s stream) func() string {
		sub := natsgo.Subscribe(c.T, s.nc, "reply."+c.id)
		return func() string {
			body := strings.Replace(request, "FIRST", fmt.Sprint(s.first(c).Sequence), 1)
			c.must(s.nc.PublishRequest(fmt.Sprint("$JS.API.DIRECT.GET.", c.id), sub.Subject, []byte(body)))
			return payloads(c, sub)()
		}
	}
}

func (c cell) must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}
