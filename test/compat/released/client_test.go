//go:build integration

package released

import (
	"bytes"
	"encoding/json"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// client is a connection to one account. Its methods fail the test on any error.
type client struct {
	t  *testing.T
	nc *nats.Conn
	js jetstream.JetStream
}

func connect(t *testing.T, s *server.Server, user string) *client {
	t.Helper()
	nc := natsgo.Connect(t, s.URL(user+":p"), nats.NoReconnect())
	return &client{t, nc, must(jetstream.New(nc, jetstream.WithDefaultTimeout(natsgo.Patience)))(t)}
}

// api sends a JetStream API request and returns the response.
func (c *client) api(subject, body string) map[string]any {
	c.t.Helper()
	reply := must(c.nc.Request("$JS.API."+subject, []byte(body), natsgo.Patience))(c.t)
	var response map[string]any
	check(c.t, decode(reply.Data, &response))
	if response["error"] != nil {
		c.t.Fatalf("%s %s: %s", subject, body, reply.Data)
	}
	return response
}

// publish stores a message; headers are pairs of name and value.
func (c *client) publish(subject, payload string, headers ...string) *jetstream.PubAck {
	c.t.Helper()
	msg := &nats.Msg{Subject: subject, Data: []byte(payload), Header: nats.Header{}}
	for i := 0; i < len(headers); i += 2 {
		msg.Header.Add(headers[i], headers[i+1])
	}
	return must(c.js.PublishMsg(c.t.Context(), msg))(c.t)
}

func (c *client) stream(name string) jetstream.Stream {
	c.t.Helper()
	return must(c.js.Stream(c.t.Context(), name))(c.t)
}

func (c *client) consumer(stream, name string) jetstream.Consumer {
	c.t.Helper()
	return must(c.js.Consumer(c.t.Context(), stream, name))(c.t)
}

// next pulls one message and checks its stream sequence and delivery count.
func (c *client) next(from jetstream.Consumer, sequence, deliveries uint64) jetstream.Msg {
	c.t.Helper()
	msg := must(from.Next(jetstream.FetchMaxWait(natsgo.Patience)))(c.t)
	if got := must(msg.Metadata())(c.t); got.Sequence.Stream != sequence || got.NumDelivered != deliveries {
		c.t.Fatalf("%s delivered message %d (delivery %d), want %d (delivery %d)",
			got.Consumer, got.Sequence.Stream, got.NumDelivered, sequence, deliveries)
	}
	return msg
}

// awaitLast waits until the last message of a stream has a payload, and returns its sequence.
func (c *client) awaitLast(stream, payload string) (sequence uint64) {
	c.t.Helper()
	eventually(c.t, "a message arrives in "+stream, func() bool {
		s := c.stream(stream)
		sequence = s.CachedInfo().State.LastSeq
		last, err := s.GetMsg(c.t.Context(), sequence)
		return err == nil && string(last.Data) == payload
	})
	return sequence
}

func eventually(t *testing.T, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(natsgo.Patience); !done(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

// decode is json.Unmarshal that keeps 64-bit numbers exact.
func decode(data []byte, to any) error {
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	return decoder.Decode(to)
}
