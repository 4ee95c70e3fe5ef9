package broker_test

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/broker"
)

// patience is how long a test waits for what must happen.
const patience = 30 * time.Second

// tap is a transport of a test: writes are short at random, what was written
// can be waited for.
type tap struct {
	mu       sync.Mutex
	changed  *sync.Cond
	rng      *rand.Rand
	stuck    bool // takes nothing until released
	got      []byte
	closed   bool
	deadline bool
}

func newTap(seed uint64) *tap {
	t := &tap{rng: rand.New(rand.NewPCG(seed, 1))}
	t.changed = sync.NewCond(&t.mu)
	return t
}

func (t *tap) TryWrite(bufs [][]byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return 0, io.ErrClosedPipe
	}
	if t.stuck {
		return 0, nil
	}
	total := 0
	for _, b := range bufs {
		n := len(b)
		if t.rng.IntN(3) == 0 {
			n = t.rng.IntN(len(b) + 1)
		}
		t.got = append(t.got, b[:n]...)
		total += n
		if n < len(b) {
			break
		}
	}
	t.changed.Broadcast()
	return total, nil
}

func (t *tap) Write(bufs [][]byte) (int, error) {
	total := 0
	for _, b := range bufs {
		for len(b) > 0 {
			t.awaitRelease()
			n, err := t.TryWrite([][]byte{b})
			total += n
			if err != nil {
				return total, err
			}
			b = b[n:]
		}
	}
	return total, nil
}

// awaitRelease blocks while the transport is held. A write that spun instead would keep virtual time from passing.
func (t *tap) awaitRelease() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for t.stuck && !t.closed {
		t.changed.Wait()
	}
}

func (t *tap) Interrupt() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.closed = true
	t.changed.Broadcast()
}

// hold makes the transport take nothing more for now.
func (t *tap) hold() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stuck = true
}

func (t *tap) release() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stuck = false
	t.changed.Broadcast()
}

// wait returns what was written as soon as ok says that it is enough.
func (t *tap) wait(tb testing.TB, what string, ok func([]byte) bool) []byte {
	tb.Helper()
	timer := time.AfterFunc(patience, func() {
		t.mu.Lock()
		t.deadline = true
		t.mu.Unlock()
		t.changed.Broadcast()
	})
	defer timer.Stop()
	t.mu.Lock()
	defer t.mu.Unlock()
	for !ok(t.got) {
		if t.deadline {
			tb.Fatalf("waiting for %s; got %d bytes, the last %q", what, len(t.got), tail(t.got, 200))
		}
		t.changed.Wait()
	}
	return bytes.Clone(t.got)
}

func tail(b []byte, n int) []byte { return b[max(0, len(b)-n):] }

// plug is a client on a tap, fed from a goroutine of its own as a transport
// does.
type plug struct {
	*tap
	client *broker.Client
	input  chan []byte
	over   chan struct{} // closed when the connection is over
	done   chan struct{} // closed when nobody feeds it any more
}

func plugIn(t testing.TB, b *broker.Broker, seed uint64) *plug {
	t.Helper()
	p := &plug{tap: newTap(seed), input: make(chan []byte, 1024), over: make(chan struct{}), done: make(chan struct{})}
	c, err := b.Attach(broker.Conn{Transport: p.tap})
	if err != nil {
		t.Fatal(err)
	}
	p.client = c
	go p.serve()
	t.Cleanup(func() { close(p.input); <-p.done })
	p.say("CONNECT {\"verbose\":false,\"pedantic\":false,\"headers\":true,\"no_responders\":true}\r\n")
	return p
}

func (p *plug) say(format string, args ...any) { p.input <- fmt.Appendf(nil, format, args...) }

func (p *plug) serve() {
	defer close(p.done)
	var rest []byte
	for more := range p.input {
		rest = append(rest, more...)
		status := broker.More
		for used := -1; used != 0 && len(rest) > 0; {
			used, status = p.client.Ingest(rest)
			rest = rest[used:]
			if status == broker.Parked {
				status = p.client.Await()
				used = -1
			}
			if status == broker.Closed {
				break
			}
		}
		p.client.EndBatch()
		rest = bytes.Clone(rest)
		if status == broker.Closed {
			break
		}
	}
	p.client.Finish(nil)
	close(p.over)
	for range p.input {
	}
}

// barrier waits until everything said so far was worked through.
func (p *plug) barrier(t testing.TB, n int) {
	t.Helper()
	p.say("PING\r\n")
	p.wait(t, "PONG", func(b []byte) bool { return bytes.Count(b, []byte("PONG\r\n")) >= n })
}

// Each publisher's messages arrive in order and whole at every subscriber,
// whatever their sizes, however the input is split and however short writes are.
func TestStreamsUnderShortWrites(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	late := plugIn(t, b, 100)
	late.say("SUB s.> 9\r\n")
	late.barrier(t, 1)
	late.hold()
	subs := []*plug{late}
	for i := range 4 {
		p := plugIn(t, b, uint64(i))
		p.say("SUB s.> 1\r\nSUB s.1.* 2%d\r\nSUB s.*.x q 3\r\n", i%2)
		p.barrier(t, 1)
		subs = append(subs, p)
	}
	const publishers, each = 3, 400
	var group sync.WaitGroup
	for i := range publishers {
		p := plugIn(t, b, uint64(50+i))
		group.Go(func() {
			rng := rand.New(rand.NewPCG(uint64(i), 5))
			var stream []byte
			for n := range each {
				body := fmt.Sprintf("%d-%06d-", i, n)
				body += string(bytes.Repeat([]byte("."), rng.IntN(1+20000>>rng.IntN(12))))
				stream = fmt.Appendf(stream, "PUB s.%d.x %d\r\n%s\r\n", i, len(body), body)
			}
			for len(stream) > 0 {
				n := min(len(stream), 1+rng.IntN(1+100000>>rng.IntN(15)))
				p.input <- bytes.Clone(stream[:n])
				stream = stream[n:]
			}
		})
	}
	group.Wait()
	late.release()
	for k, p := range subs {
		want := publishers * each
		if k > 0 {
			want += each // the second subscription, on one publisher's subjects
		}
		got := p.wait(t, "every message", func(b []byte) bool { return countMessages(t, b, nil) >= want })
		last := make(map[string]string)
		countMessages(t, got, func(sid, body string) {
			if sid == "3" {
				return
			}
			key := sid + body[:2]
			if body[:9] <= last[key] {
				t.Fatalf("subscriber %d, sid %s: %s behind %s", k, sid, body[:9], last[key])
			}
			last[key] = body[:9]
		})
	}
}

// countMessages parses what a client was sent, tells each of each message, and
// counts those that are not of a queue group.
func countMessages(t testing.TB, b []byte, each func(sid, body string)) int {
	t.Helper()
	n := 0
	for len(b) > 0 {
		line, rest, ok := bytes.Cut(b, []byte("\r\n"))
		if !ok {
			break
		}
		b = rest
		if !bytes.HasPrefix(line, []byte("MSG ")) {
			continue
		}
		var subject, sid string
		var size int
		if _, err := fmt.Sscanf(string(line), "MSG %s %s %d", &subject, &sid, &size); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		if len(b) < size+2 {
			break
		}
		if string(b[size:size+2]) != "\r\n" {
			t.Fatalf("no CRLF behind the payload of %q", line)
		}
		if sid != "3" {
			n++
		}
		if each != nil {
			each(sid, string(b[:size]))
		}
		b = b[size+2:]
	}
	return n
}
