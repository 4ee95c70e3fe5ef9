//go:build integration

package streams

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
)

// part publishes a message of an atomic batch and returns what comes back.
func (c *client) part(subject, id string, seq int, headers ...string) string {
	c.Helper()
	headers = append(headers, "Nats-Batch-Id: "+id, fmt.Sprint("Nats-Batch-Sequence: ", seq))
	return string(c.exchange(subject, "x", headers...).Data)
}

const (
	commit = "Nats-Batch-Commit: 1"
	eob    = "Nats-Batch-Commit: eob"
)

func TestAtomicBatch(t *testing.T) {
	t.Parallel()
	c := serve(t)
	t.Run("spec 05 #104 atomic batch is invisible until commit", func(t *testing.T) {
		c := c.in(t)
		c.create("A", `"subjects":["a.*"],"allow_atomic":true,"allow_rollup_hdrs":true,"allow_msg_ttl":true`)
		before := c.stored("a.old", "", "Nats-Msg-Id: known")
		for seq, subject := range []string{"a.1", "a.2"} {
			if answer := c.part(subject, "one", seq+1, "Nats-Required-Api-Level: 2"); answer != "" {
				t.Errorf("an answer before the end: %s", answer)
			}
		}
		c.done("STREAM.INFO.A", "").has("state/messages", "1")
		if answer := c.part("a.3", "one", 3, commit); answer != `{"stream":"A","seq":4,"batch":"one","count":3}` {
			t.Error(answer)
		}
		if header := c.header("A", "2"); !contains(header, "Nats-Batch-Sequence: 1\r\n") || contains(header, "Level") {
			t.Errorf("%q", header)
		}
		c.part("a.1", "two", 1)
		document{t, c.part("a.1", "two", 2, eob)}.has("seq", "5", "batch", "two", "count", "1")
		if header := c.header("A", "5"); !contains(header, "Nats-Batch-Commit: 1\r\n") {
			t.Errorf("%q", header)
		}
		c.committing(before)
		c.staging()
	})
}

// committing commits batches of which no message may be stored.
func (c *client) committing(known string) {
	c.Helper()
	state := c.done("STREAM.INFO.A", "").get("state")
	for i, test := range []struct {
		first, second []string // headers
		code          int
		text          string
	}{
		{nil, []string{"Nats-Expected-Last-Msg-Id: x"}, 10177, "atomic publish unsupported header used: Nats-Expected-Last-Msg-Id"},
		{nil, []string{"Nats-Expected-Stream: B"}, 10060, ""},
		{nil, []string{"Nats-TTL: 5ms"}, 10165, ""},
		{nil, []string{"Nats-Msg-Id: known"}, 10201, "atomic publish batch contains duplicate message id"},
		{[]string{"Nats-Msg-Id: n"}, []string{"Nats-Msg-Id: n"}, 10201, ""},
		{nil, []string{"Nats-Stream-Source: x"}, 10227, ""},
		{nil, []string{"Nats-Expected-Last-Sequence: " + known}, 10071, "wrong last sequence: 6"},
		{nil, []string{"Nats-Expected-Last-Sequence: 6"}, 10164, "wrong last sequence"},
		{[]string{"Nats-Expected-Last-Sequence: 999"}, nil, 10071, "wrong last sequence: 5"},
		{nil, []string{"Nats-Expected-Last-Subject-Sequence: 0"}, 10164, ""},
		{[]string{"Nats-Expected-Last-Subject-Sequence: 1"}, nil, 10071, ""},
		{nil, []string{"Nats-Schedule: @at x"}, 10188, ""},
		{nil, []string{"Nats-Rollup: sub"}, 10111, "batch rollup sub invalid"},
		{nil, []string{"Nats-Rollup: all"}, 10111, "batch rollup all invalid"},
	} {
		id := fmt.Sprint("refused", i)
		c.part("a.new", id, 1, test.first...)
		document{c.TB, c.part("a.new", id, 2, append(test.second, commit)...)}.isError(test.code, test.text)
	}
	c.done("STREAM.INFO.A", "").has("state", state)
	c.done("STREAM.UPDATE.A", `{"name":"A","subjects":["a.*"],"allow_atomic":true,"allow_rollup_hdrs":true,"allow_msg_ttl":true,"discard":"new","max_msgs":6}`)
	c.part("a.new", "many", 1)
	document{c.TB, c.part("a.new", "many", 2, commit)}.isError(10077, "maximum messages exceeded")
	c.done("STREAM.INFO.A", "").has("state", state)
}

// staging publishes messages that do not fit into a batch.
func (c *client) staging() {
	c.Helper()
	advisories := natsgo.Subscribe(c, c.Conn, "$JS.EVENT.ADVISORY.STREAM.BATCH_ABANDONED.A")
	for _, test := range []struct {
		id      string
		before  int // messages in the batch
		seq     int
		headers []string
		code    int
		reason  string // "": no advisory
	}{
		{strings.Repeat("i", 65), 0, 1, nil, 10179, ""},
		{"unknown", 0, 2, nil, 10176, ""},
		{"unknown", 0, 1001, nil, 10199, ""},
		{"value", 1, 2, []string{"Nats-Batch-Commit: 2"}, 10200, ""},
		{"level", 1, 2, []string{"Nats-Required-Api-Level: 99"}, 10185, "unsupported"},
		{"gap", 1, 3, nil, 10176, "incomplete"},
		{"again", 1, 1, nil, 10176, "incomplete"},
		{"nothing", 0, 1, []string{eob}, 10176, "incomplete"},
	} {
		for seq := range test.before {
			c.part("a.new", test.id, seq+1)
		}
		document{c.TB, c.part("a.new", test.id, test.seq, test.headers...)}.isError(test.code, "")
		if test.reason != "" {
			c.abandoned(advisories, test.id, test.reason)
		}
	}
	document{c.TB, string(c.exchange("a.new", "", "Nats-Batch-Id: x").Data)}.isError(10175, "atomic publish sequence is missing")
	c.create("NOT", "")
	document{c.TB, c.part("NOT", "x", 1)}.isError(10174, "atomic publish is disabled")
}

func (c *client) abandoned(advisories *nats.Subscription, id, reason string) {
	c.Helper()
	m, err := advisories.NextMsg(natsgo.Patience)
	if err != nil {
		c.Fatalf("no advisory about %s: %v", id, err)
	}
	document{c.TB, string(m.Data)}.has("type", "io.nats.jetstream.advisory.v1.stream_batch_abandoned", "batch", id, "reason", reason)
}

func TestAtomicLimits(t *testing.T) {
	t.Parallel()
	c := serve(t)
	_, hasty := start(t, "jetstream { store_dir: data, limits { batch { timeout: 100ms } } }")
	t.Run("spec 05 #105 atomic batch limits and timeout", func(t *testing.T) {
		c := c.in(t)
		c.create("S", `"allow_atomic":true`)
		fill := func(id string) {
			for seq := 1; seq <= 1000; seq++ {
				m := &nats.Msg{Subject: "S", Header: nats.Header{"Nats-Batch-Id": {id}, "Nats-Batch-Sequence": {fmt.Sprint(seq)}}}
				if err := c.PublishMsg(m); err != nil {
					t.Fatal(err)
				}
			}
		}
		fill("full")
		document{t, c.part("S", "full", 1001, eob)}.has("seq", "1000", "count", "1000")
		fill("over")
		document{t, c.part("S", "over", 1001, commit)}.isError(10199, "atomic publish batch is too large: 1000")
		for i := range 50 {
			c.part("S", fmt.Sprint("open", i), 1)
		}
		document{t, c.part("S", "another", 1)}.isError(10210, "atomic publish too many inflight")
		late := hasty.in(t)
		late.create("A", `"allow_atomic":true`)
		advisories := natsgo.Subscribe(t, late.Conn, "$JS.EVENT.ADVISORY.STREAM.BATCH_ABANDONED.A")
		late.part("A", "late", 1)
		late.abandoned(advisories, "late", "timeout")
		document{t, late.part("A", "late", 2, commit)}.isError(10176, "atomic publish batch is incomplete")
	})
}
