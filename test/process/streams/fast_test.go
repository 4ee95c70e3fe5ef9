//go:build integration

package streams

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
)

// The operations of fast batches.
const (
	fastStart = iota
	fastAppend
	fastCommit
	fastEnd
	fastPing
)

// fastBatch publishes messages that are acknowledged from time to time.
type fastBatch struct {
	*client
	prefix  string // of reply subjects
	answers *nats.Subscription
}

// fast prepares a batch: mode is what is done about gaps, ok or fail.
func (c *client) fast(id string, flow int, mode string) *fastBatch {
	c.Helper()
	inbox := nats.NewInbox()
	return &fastBatch{c, fmt.Sprintf("%s.%s.%d.%s.", inbox, id, flow, mode), natsgo.Subscribe(c, c.Conn, inbox+".>")}
}

func (b *fastBatch) send(seq, operation int, headers ...string) {
	b.Helper()
	m := &nats.Msg{Subject: "F", Reply: fmt.Sprintf("%s%d.%d.$FI", b.prefix, seq, operation), Header: nats.Header{}}
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		m.Header.Set(name, value)
	}
	if err := b.PublishMsg(m); err != nil {
		b.Fatal(err)
	}
}

// hears expects the next answers; those that end with an asterisk may go on.
func (b *fastBatch) hears(answers ...string) {
	b.Helper()
	for _, want := range answers {
		m, err := b.answers.NextMsg(natsgo.Patience)
		if err != nil {
			b.Fatalf("%s did not come: %v", want, err)
		}
		begin, open := strings.CutSuffix(want, "*")
		if got := string(m.Data); got != want && !(open && strings.HasPrefix(got, begin)) {
			b.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestFastBatch(t *testing.T) {
	t.Parallel()
	c := serve(t)
	t.Run("spec 05 #106 fast batch flows", func(t *testing.T) {
		c := c.in(t)
		c.create("F", `"allow_batched":true`)

		b := c.fast("whole", 2, "fail")
		b.send(1, fastStart)
		b.hears(`{"type":"ack","seq":0,"msgs":2}`)
		b.send(2, fastAppend)
		b.hears(`{"type":"ack","seq":2,"msgs":2}`)
		c.done("STREAM.INFO.F", "").has("state/messages", "2")
		b.send(3, fastAppend)
		b.send(3, fastPing)
		b.hears(`{"type":"ack","seq":2,"msgs":2}`)
		b.send(4, fastCommit)
		b.hears(`{"stream":"F","seq":4,"batch":"whole","count":4}`)
		b.send(5, fastAppend)
		b.hears(`{"error":{"code":400,"err_code":10208,"description":"batch publish ID unknown"},"stream":"F","seq":0}`)

		b = c.fast("ended", 100, "fail")
		b.send(1, fastStart)
		b.hears(`{"type":"ack","seq":0,"msgs":100}`)
		b.send(2, fastEnd)
		b.hears(`{"stream":"F","seq":5,"batch":"ended","count":1}`)
		b.send(1, fastCommit)
		b.hears(`{"stream":"F","seq":6,"batch":"ended","count":1}`)

		b = c.fast("strict", 100, "fail")
		b.send(1, fastStart)
		b.send(3, fastAppend)
		b.hears(`{"type":"ack","seq":0,"msgs":100}`, `{"type":"gap","last_seq":2,"seq":3}`, `{"stream":"F","seq":7,"batch":"strict","count":1}`)
		b.send(1, fastStart)
		b.send(2, fastAppend, "Nats-Expected-Stream: X")
		b.send(3, fastAppend)
		b.hears(`{"type":"ack","seq":0,"msgs":100}`, `{"type":"err","seq":2,"error":{"code":400,"err_code":10060,*`, `{"stream":"F","seq":8,"batch":"strict","count":1}`)
		b.hears(`{"error":{"code":400,"err_code":10208,*`) // to message 3
		b.send(1, fastCommit, "Nats-Expected-Stream: X")
		b.hears(`{"error":{"code":400,"err_code":10060,*`)

		b = c.fast("lax", 100, "ok")
		b.send(1, fastStart)
		b.send(3, fastAppend)
		b.send(4, fastAppend, "Nats-Expected-Stream: X")
		b.hears(`{"type":"ack","seq":0,"msgs":100}`, `{"type":"gap","last_seq":2,"seq":3}`, `{"type":"err","seq":4,*`)
		b.send(6, fastPing)
		b.hears(`{"type":"gap","last_seq":5,"seq":7}`, `{"type":"ack","seq":0,"msgs":100}`)
		b.send(7, fastCommit)
		b.hears(`{"stream":"F","seq":11,"batch":"lax","count":7}`)

		b = c.fast("unknown", 1, "ok")
		b.send(2, fastAppend)
		b.send(1, fastPing)
		b.hears(`{"error":{"code":400,"err_code":10208,*`, `{"error":{"code":400,"err_code":10208,*`)
		for _, pattern := range []struct{ seq, operation int }{{0, fastAppend}, {2, fastStart}, {1, fastAppend}, {1, fastEnd}, {1, 5}} {
			b.send(pattern.seq, pattern.operation)
			b.hears(`{"error":{"code":400,"err_code":10206,*`)
		}
		b = c.fast(strings.Repeat("i", 65), 1, "ok")
		b.send(1, fastStart)
		b.hears(`{"error":{"code":400,"err_code":10207,*`)
		c.done("STREAM.INFO.F", "").has("state/last_seq", "11")
	})
}
