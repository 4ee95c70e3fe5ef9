package engine_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

// smallFiles makes the file driver write checkpoints and recycle files after little data.
const smallFiles = `{"dir": "/", "journal_size": 65536, "segment_size": 16384, "reserve": 65536}`

func openDisk(t testing.TB, d *faulty.Disk) storeSet {
	return storeSet{"main": openDriver(t, file.Driver{Disk: d}, smallFiles)}
}

// A disk that is full, and emptied again, needs no restart. What was acknowledged is there, and can be read all the time.
func TestFullDisk(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	disk := faulty.New()
	stores := openDisk(t, disk)
	e, err := engine.Open(ctx, engine.Options{Stores: stores}.OftenCheckpointed())
	if err != nil {
		t.Fatal(err)
	}
	f := newEventFrontend()
	s, err := e.Create(ctx, engine.Name{Kind: "test", Account: "A", Stream: "S"}, engine.Settings{Store: "main"}, nil, f)
	if err != nil {
		t.Fatal(err)
	}
	acknowledged := make(map[uint64]string)
	publish := func() error {
		body := strings.Repeat(fmt.Sprint(len(acknowledged)), 500)
		o := f.tryPublish(s, "a", body, nil)
		if o.Err == nil {
			acknowledged[o.Seq] = body
		}
		return o.Err
	}
	check := func() {
		t.Helper()
		var page storage.Frame
		for seq, body := range acknowledged {
			if _, err := s.Get(ctx, &engine.Lookup{Seq: seq}, &page); err != nil || string(page.Records[0].Payload) != body {
				t.Fatalf("%d of %d: %v %+v", seq, len(acknowledged), err, s.State())
			}
		}
		if got := s.State().Messages; got != uint64(len(acknowledged)) {
			t.Errorf("%d messages, %d were acknowledged", got, len(acknowledged))
		}
	}
	for round := range 3 {
		if err := publish(); err != nil {
			t.Fatal(err)
		}
		disk.Limit(disk.Used() + 20<<10)
		for err = nil; err == nil; {
			err = publish()
		}
		if !errors.Is(err, engine.ErrStopped) || !errors.Is(err, storage.ErrFull) {
			t.Fatalf("on a full disk: %v", err)
		}
		if e := <-f.events; e.Kind != engine.Stopped || !errors.Is(e.Err, storage.ErrFull) {
			t.Errorf("event %+v", e)
		}
		for s.State().Messages != uint64(len(acknowledged)) {
			time.Sleep(time.Millisecond) // until it has found out what the store has
		}
		check()
		if err := s.Barrier(ctx); !errors.Is(err, engine.ErrStopped) {
			t.Errorf("round %d: barrier on a full disk: %v", round, err)
		}
		disk.Heal()
		if e := <-f.events; e.Kind != engine.Resumed {
			t.Errorf("event %+v", e)
		}
		check()
	}
	if err := publish(); err != nil {
		t.Fatal(err)
	}
	check()
	checkDigests(t, e, stores)
}

// appendAll appends a batch, and returns it with its outcomes.
func (h *fixture) appendAll(b *engine.Batch) []engine.Message {
	h.stream.Append(b)
	return (<-h.frontend.settled).Messages
}

func TestNoMessageIsRejectedBecauseOfAWriteThatFails(t *testing.T) {
	t.Parallel()
	h := build(t, openStore(t, "memory", t.TempDir()), engine.Settings{})
	defer h.close()
	h.faults.refused.Store(1)
	b := new(engine.Batch)
	for range 2 {
		b.Add([]byte("key"), nil, []byte("value"), nil).Expect = engine.Expect{Which: engine.ExpectLastOfSubject}
	}
	for i, m := range h.appendAll(b) {
		if !errors.Is(m.Outcome.Err, engine.ErrStopped) {
			t.Errorf("create %d of a key that was never stored: %v", i, m.Outcome.Err)
		}
	}
	if e := <-h.frontend.events; e.Kind != engine.Stopped {
		t.Errorf("event %+v", e)
	}
}

func TestStoredMessagesAreAcknowledgedWhenALaterWriteOfTheirBatchFails(t *testing.T) {
	t.Parallel()
	h := build(t, openStore(t, "memory", t.TempDir()), engine.Settings{})
	defer h.close()
	h.faults.refused.Store(2)
	b := new(engine.Batch)
	for range 2 {
		b.Add([]byte("a"), nil, make([]byte, 3<<20), nil) // two do not fit one write batch
	}
	messages := h.appendAll(b)
	if stored := messages[0].Outcome; stored.Err != nil || stored.Seq != 1 {
		t.Errorf("the message that was stored: %+v", stored)
	}
	if err := messages[1].Outcome.Err; !errors.Is(err, engine.ErrStopped) {
		t.Errorf("the message that was not: %v", err)
	}
	if e := <-h.frontend.events; e.Kind != engine.Stopped {
		t.Errorf("event %+v", e)
	}
}

// After a loss of power at any moment, a stream is as it was after the last operation that was acknowledged, or after the one that was under way.
func TestLossOfPower(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	disk := faulty.New()
	stores := openDisk(t, disk)
	e, err := engine.Open(ctx, engine.Options{Stores: stores}.OftenCheckpointed())
	if err != nil {
		t.Fatal(err)
	}
	f := newFrontend()
	s, err := e.Create(ctx, engine.Name{Kind: "test", Account: "A", Stream: "S"},
		engine.Settings{Store: "main", MaxMessages: 40, MaxPerSubject: 7, Duplicates: time.Hour, Expiring: true}, nil, f)
	if err != nil {
		t.Fatal(err)
	}
	type moment struct {
		done   int // operations of the disk
		digest string
	}
	disk.Record()
	history := []moment{{0, s.Digest()}}
	random := rand.New(rand.NewPCG(1, 2))
	const operations = 300
	for range operations {
		switch random.IntN(10) {
		case 0:
			_ = s.Remove(ctx, s.State().Last-min(s.State().Last, random.Uint64N(40)), random.IntN(2) == 0) // or it is not there
		case 1:
			if _, err := s.Purge(ctx, engine.Purge{Filter: fmt.Sprint("a.", random.IntN(9)), Keep: random.Uint64N(3)}); err != nil {
				t.Fatal(err)
			}
		default:
			b := new(engine.Batch)
			for range 1 + random.IntN(8) {
				m := b.Add([]byte(fmt.Sprint("a.", random.IntN(9))), nil, []byte(strings.Repeat("x", random.IntN(700))), nil)
				m.ID = []byte(fmt.Sprint(random.IntN(1000)))
				m.TTL = time.Duration(random.IntN(2)) * time.Hour
			}
			s.Append(b)
			<-f.settled
		}
		history = append(history, moment{disk.Recorded(), s.Digest()})
	}
	checkDigests(t, e, stores)
	if err := stores.Close(); err != nil {
		t.Fatal(err)
	}
	at, seen := 0, 0
	for p := disk.Playback(); p.Next(); {
		for at+1 < len(history) && history[at+1].done <= p.Done() {
			at++
		}
		if p.Done()%11 != 0 {
			continue
		}
		seen++
		stores := openDisk(t, p.Crash(faulty.LoseSome(uint64(p.Done()))))
		e, err := engine.Open(ctx, engine.Options{Stores: stores}.OftenCheckpointed())
		if err != nil {
			t.Fatalf("after %d operations: %v", p.Done(), err)
		}
		got := e.Recovered()[0].Digest()
		if got != history[at].digest && (at+1 == len(history) || got != history[at+1].digest) {
			t.Fatalf("after %d operations of the disk, and %d of the stream, it is neither as before nor as behind the next", p.Done(), at)
		}
		if err := errors.Join(e.Close(ctx), stores.Close()); err != nil {
			t.Fatal(err)
		}
	}
	if seen < operations/4 {
		t.Errorf("only %d moments were looked at", seen)
	}
}
