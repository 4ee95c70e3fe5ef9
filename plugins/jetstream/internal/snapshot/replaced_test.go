package snapshot

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/archive"
	"github.com/trellismq/trellis/plugins/jetstream/internal/intake"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/storage-drivers/memory"
	"github.com/trellismq/trellis/test/kit/enginetest"
)

// bucket is a stream with a limit per subject.
type bucket struct {
	intake.Offline
	t      *testing.T
	stream *engine.Stream
	engine *engine.Engine
	config api.StreamConfig

	archive []byte // of the last backup
}

func (*bucket) Admit(_, _ int64) error { return nil }

func newBucket(t *testing.T, history int64) *bucket {
	b := &bucket{t: t, config: api.StreamConfig{MaxPerSubject: history}}
	stores := enginetest.Shelf{"main": enginetest.OpenStore(t, memory.Driver{}, "{}", slog.New(slog.DiscardHandler))}
	e, err := engine.Open(t.Context(), engine.Options{Stores: stores})
	b.check(err)
	t.Cleanup(func() { b.check(errors.Join(e.Close(context.Background()), stores.Close())) })
	b.engine = e
	settings := engine.Settings{Store: "main", MaxPerSubject: history}
	b.stream, err = e.Create(t.Context(), engine.Name{Kind: "js", Account: "A", Stream: "B"}, settings, nil, b)
	b.check(err)
	return b
}

func (b *bucket) check(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

// put writes n values, under the keys that key returns.
func (b *bucket) put(n int, key func() string) {
	batch := new(engine.Batch)
	for range n {
		batch.Add([]byte(key()), nil, nil, nil)
	}
	b.stream.Append(batch)
	b.check(b.stream.Barrier(b.t.Context()))
}

// backUp runs meanwhile after each page. It checks that the archive has each key as it was at the start, or newer.
func (b *bucket) backUp(hasUpstreams bool, meanwhile func()) error {
	b.t.Helper()
	s := &Snapshot{Stream: b.stream, Subjects: CountSubjects(b.stream, &b.config), Config: &b.config}
	if hasUpstreams {
		b.config.Sources = []*api.StreamSource{{Name: "U"}}
	}
	s.State.LastSeq, s.State.Messages = b.stream.State().Last, b.stream.State().Messages
	lacking := make(map[string]uint64)
	for key := range s.Subjects {
		lacking[key] = b.stream.LastOf([]byte(key))
	}
	var content bytes.Buffer
	if err := s.Write(b.t.Context(), &content, func(int) { meanwhile() }); err != nil {
		return err
	}
	b.archive = bytes.Clone(content.Bytes())
	for item, err := range archive.Read(&content) {
		b.check(err)
		if item.Kind == archive.Message && item.Seq >= lacking[item.Name] {
			delete(lacking, item.Name)
		}
	}
	if len(lacking) > 0 {
		b.t.Fatalf("%d keys are missing or outdated", len(lacking))
	}
	return nil
}

// load reads the last backup into a new stream, which may hold no more than some bytes at any time.
func (b *bucket) load(room int64) (loaded *engine.Stream) {
	b.t.Helper()
	target := Target{
		Engine: b.engine, Name: engine.Name{Kind: "js", Account: "A", Stream: "R"}, Settings: b.stream.Settings(),
		Config: &b.config, MaxPayload: 1 << 20,
		Admit: func(size, held int64) error {
			if held+size > room {
				return api.ErrInsufficientResources
			}
			return nil
		},
	}
	b.check(Load(b.t.Context(), target, bytes.NewReader(b.archive), nil, func(l *Loaded) error {
		loaded = l.Stream
		return nil
	}))
	return loaded
}

func TestBackupOfABucketInUseFitsWhereTheBucketDid(t *testing.T) {
	t.Parallel()
	b := newBucket(t, 1)
	b.put(2*pageMessages, numbered("k."))
	b.check(b.backUp(false, sync.OnceFunc(func() { b.put(2*pageMessages, numbered("k.")) })))
	if state := b.load(int64(b.stream.State().Bytes) + 100).State(); state.Messages != 2*pageMessages {
		t.Errorf("the restored bucket has %+v", state)
	}
}

func TestKeyThatIsPurgedDuringABackupIsRestoredWithoutItsValues(t *testing.T) {
	t.Parallel()
	b := newBucket(t, 5)
	b.config.AllowRollup = true
	b.put(2*pageMessages, numbered("k."))
	b.check(b.backUp(false, sync.OnceFunc(func() {
		batch := new(engine.Batch)
		for _, key := range []string{"k.1", "k.500"} { // the archive has the first, and has not reached the second
			m := batch.Add([]byte(key), []byte("NATS/1.0\r\nNats-Rollup: sub\r\n\r\n"), nil, nil)
			m.Rollup = engine.RollupOfSubject
		}
		b.stream.Append(batch)
		b.check(b.stream.Barrier(t.Context()))
	})))
	if state := b.load(1 << 30).State(); state.Messages != 2*pageMessages || state.First != 2 {
		t.Errorf("the restored bucket has %+v", state)
	}
}

func TestPlaceholderOfARemovedLastMessageReplacesNoKey(t *testing.T) {
	t.Parallel()
	b := newBucket(t, 1)
	b.config.Name = "k.1"
	b.put(2, numbered("k."))
	b.check(b.stream.Remove(t.Context(), 2, false))
	b.check(b.backUp(false, func() {}))
	if state := b.load(1 << 30).State(); state.Messages != 1 || state.Last != 2 {
		t.Errorf("the restored bucket has %+v", state)
	}
}

// numbered returns new keys with a prefix.
func numbered(prefix string) func() string {
	n := 0
	return func() string {
		n++
		return fmt.Sprint(prefix, n)
	}
}

func TestBackupHasEveryKeyThatIsOverwrittenMeanwhile(t *testing.T) {
	t.Parallel()
	for seed := range uint64(12) {
		random := rand.New(rand.NewPCG(seed, 0))
		b := newBucket(t, 1+int64(seed%3))
		anyKey := func() string { return fmt.Sprint("k.", random.IntN(1000)) }
		b.put(3000, anyKey)
		b.check(b.backUp(false, func() { b.put(random.IntN(200*int(seed+1)), anyKey) }))
	}
}

func TestBackupReachesABusyKeyBehindAFloodOfNewOnes(t *testing.T) {
	t.Parallel()
	for _, hasUpstreams := range []bool{false, true} {
		b, newKey := newBucket(t, 1), numbered("new.")
		busy := func() string { return "busy" }
		b.put(2*pageMessages, numbered("old."))
		b.put(1, busy)
		pages := 0
		err := b.backUp(hasUpstreams, func() {
			pages++
			if pages < 20+spareMessages/pageMessages { // afterwards it only scans, and no longer waits for its client
				b.put(pageMessages+1, newKey)
			}
			b.put(1, busy)
		})
		if refused := err != nil && strings.Contains(err.Error(), "store backup"); refused != hasUpstreams {
			t.Errorf("with upstreams %v, the backup has ended with %v", hasUpstreams, err)
		}
	}
}

func TestRestoreAllowsOnlyForTheHeadersThatServersAdd(t *testing.T) {
	t.Parallel()
	l := loader{target: Target{MaxPayload: 1000, Config: new(api.StreamConfig)}}
	for fields, want := range map[string]int{
		"Mine: 1\r\n":                                    1000,
		"Mine: 1\r\nTrellis-Stream: S\r\n":               1000 + len("NATS/1.0\r\nTrellis-Stream: S\r\n\r\n"),
		"Nats-X: " + strings.Repeat("x", 1<<17) + "\r\n": 1000 + maxAddedBytes,
	} {
		if got := l.maxSize([]byte("NATS/1.0\r\n" + fields + "\r\n")); got != want {
			t.Errorf("a message with %.40q may have %d bytes, want %d", fields, got, want)
		}
	}
}
