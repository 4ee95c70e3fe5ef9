package jetstream

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/memory"
	"github.com/trellismq/trellis/test/kit/natsgo"
)

// inlineCounter is a store that counts the inline commits that it is offered.
type inlineCounter struct {
	storage.Store
	offers *atomic.Int64
}

func (s inlineCounter) Submit(b *storage.Batch, done func(error)) error {
	if b.Lend != nil {
		s.offers.Add(1)
	}
	return s.Store.Submit(b, done)
}

func TestInlineCommitsPauseWhileConsumersAreActive(t *testing.T) {
	t.Parallel()
	if !inlineServiceCommit {
		t.Skip("the fast path is disabled")
	}
	var offers atomic.Int64
	_, c := startStreamWithClock(t, manualClock(), `{"name":"S"}`, memory.Driver{}, "{}", // no commit is slow
		func(s storage.Store) storage.Store { return inlineCounter{s, &offers} })
	other := client{TB: t, Conn: natsgo.Connect(t, c.ConnectedUrl())}
	publish := func() { // alternating, so that neither is the sole publisher
		c.store("S")
		other.store("S")
	}
	c.consumer("C", `"durable_name":"C","ack_policy":"explicit"`)
	for rounds := 0; offers.Load() == 0; publish() {
		if rounds++; rounds > 10*publishOnlyRun {
			t.Fatal("the stream never commits inline")
		}
	}
	c.pull("C", "1").expect("S")
	offers.Store(0)
	for range publishOnlyRun/2 - 1 {
		publish()
	}
	if n := offers.Load(); n > 0 {
		t.Errorf("%d offers right after a consumer has asked", n)
	}
}

func TestSlowCommitsSuspendInlineCommits(t *testing.T) {
	t.Parallel()
	const quick, slow, stuck = time.Millisecond, 10 * time.Millisecond, time.Second
	for _, c := range []struct {
		waits  []time.Duration
		allows bool
	}{
		{nil, true},
		{[]time.Duration{slow}, false},
		{[]time.Duration{quick, slow}, true},
		{[]time.Duration{quick, slow, slow}, false},
		{[]time.Duration{quick, stuck}, false},
		{append(slices.Repeat([]time.Duration{quick}, trustedRun), stuck), true},
		{append(slices.Repeat([]time.Duration{quick}, trustedRun), stuck, slow), false},
	} {
		var p inlineBackoff
		var now int64
		for _, took := range c.waits {
			p.record(now, took)
			now += int64(took)
		}
		if p.allows(now) != c.allows || !p.allows(now+int64(backoffFactor*stuck)) {
			t.Errorf("after %v at %d: inline commits resume at %d", c.waits, now, p.until.Load())
		}
	}
}

func TestInlineCommitReadsTheCountersThatAreNotCached(t *testing.T) {
	t.Parallel()
	server := startTestServer(t, manualClock(), memory.Driver{}, "{}", nil) // no commit is slow
	c := server.createStream(`{"name":"S","subjects":["s.>"],"allow_msg_counter":true}`)
	incrementAll := func(want string) {
		for i := range 2 * publishOnlyRun {
			m, err := c.RequestMsg(&nats.Msg{Subject: fmt.Sprint("s.", i), Header: nats.Header{"Nats-Incr": {"1"}}},
				natsgo.Patience)
			if err != nil {
				t.Fatal(err)
			}
			if !strings.Contains(string(m.Data), want) {
				t.Fatalf("counter %d: %s", i, m.Data)
			}
		}
	}
	incrementAll(`"val":"1"`)
	server.restart()
	incrementAll(`"val":"2"`)
}
