package file

import (
	"errors"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// defaultSizes undoes the small files of settings.
var defaultSizes = map[string]any{"journal_size": 128 << 20, "segment_size": 64 << 20, "max_open_files": 1024}

func numberedLog(n int) storage.LogID { return storage.LogID{byte(n >> 16), byte(n >> 8), byte(n)} }

// pipeline submits batches with a bounded number outstanding. It must run in a synctest bubble, where its timeout
// passes only if all goroutines of the store are blocked.
type pipeline struct {
	*started
	t      *testing.T
	window chan struct{}
}

func (p *pipeline) acquire() {
	select {
	case p.window <- struct{}{}:
	case <-time.After(time.Minute):
		p.Store.(*Store).fail(errors.New("deadlock")) // lets Close return
		p.t.Fatalf("the store hangs with batch %d submitted", p.number)
	}
}

func (p *pipeline) send(ops ...storage.Op) {
	p.acquire()
	p.number++
	err := p.Submit(&storage.Batch{Epoch: p.opening.Epoch, Number: p.number, Ops: ops}, func(err error) {
		if err != nil {
			p.t.Error(err)
		}
		<-p.window
	})
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p *pipeline) drain() {
	for range cap(p.window) {
		p.acquire()
	}
}

// Each log holds less than is worth a write of its own, and together they exceed what may stay in memory.
func TestManyLogsWrittenInTurnKeepCommitting(t *testing.T) {
	for name, c := range map[string]struct {
		logs, bytes int
		sizes       []int
		dropEvery   int // messages between replacing a log by an empty one; 0 for never
	}{
		"equal sizes": {logs: 1200, bytes: testsize.Pick(66<<20, 400<<20), sizes: []int{1 << 10}},
		"mixed sizes": {
			logs: testsize.Pick(1000, 10_000), bytes: testsize.Pick(36<<20, 1<<30), dropEvery: 500,
			sizes: []int{0, 16, 100, 100, 1 << 10, 1 << 10, 3000, 9000},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				var d disk.Disk // nil: a real directory
				if !testsize.Full() {
					d = faulty.New()
				}
				p := &pipeline{startWith(t, d, defaultSizes), t, make(chan struct{}, 1000)}
				last := make([]uint64, c.logs)
				for n := range last {
					p.send(storage.Op{Kind: storage.Create, Log: numberedLog(n)})
				}
				random, payload := rand.New(rand.NewPCG(1, 2)), make([]byte, 300<<10)
				for sent, bytes := 0, 0; bytes < c.bytes; sent++ {
					n, size := sent%c.logs, c.sizes[random.IntN(len(c.sizes))]
					log := numberedLog(n)
					if c.dropEvery > 0 && random.IntN(c.dropEvery) == 0 {
						p.send(storage.Op{Kind: storage.Drop, Log: log}, storage.Op{Kind: storage.Create, Log: log})
						last[n] = 0
						if testsize.Full() {
							size = len(payload)
						}
					}
					last[n]++
					r := storage.Record{Seq: last[n], Subject: []byte("a"), Payload: payload[:size]}
					r.Sum = storage.RecordSum(&r)
					p.send(storage.Op{Kind: storage.Append, Log: log, Records: []storage.Record{r}})
					bytes += size
				}
				p.drain()
				logs, err := p.Logs(t.Context(), storage.LogID{}, c.logs)
				if err != nil || len(logs) != c.logs {
					t.Fatalf("%d logs, %v", len(logs), err)
				}
				for n, l := range logs {
					if l.Count != last[n] {
						t.Fatalf("log %d has %d records, want %d", n, l.Count, last[n])
					}
				}
			})
		})
	}
}

// A publisher that always has the next batch ready keeps the committer busy without a pause.
func TestSyncIsNotStarvedBySteadyWrites(t *testing.T) {
	t.Parallel()
	synctest.Test(t, syncBesideSteadyWrites)
}

func syncBesideSteadyWrites(t *testing.T) {
	const most = 20_000 // batches; one of the first few is followed by the sync
	s := startWith(t, faulty.New(), map[string]any{"journal_size": 128 << 20})
	done := make(chan struct{})
	submit := func() {
		s.number++
		batch := &storage.Batch{Epoch: s.opening.Epoch, Number: s.number, Durability: storage.Deferred}
		batch.Ops = []storage.Op{{Kind: storage.Delete, Document: storage.Document{Key: []byte("k")}}}
		if err := s.Submit(batch, func(error) { done <- struct{}{}; <-done }); err != nil {
			t.Fatal(err)
		}
	}
	submit()
	<-done // the committer is in the callback
	synced := make(chan error, 1)
	go func() { synced <- s.Sync(t.Context()) }()
	for len(synced) == 0 && s.number < most {
		submit()
		done <- struct{}{}
		<-done
		synctest.Wait() // Sync gets as far as the store lets it
	}
	starved := len(synced) == 0
	done <- struct{}{}
	if err := <-synced; err != nil || starved {
		t.Errorf("Sync returned %v; only after the writes had ended: %t", err, starved)
	}
}
