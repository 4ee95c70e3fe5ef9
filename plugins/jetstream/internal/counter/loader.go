package counter

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/internal/intake"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

const (
	// holdAfter is how long a download may stall the stream before the counter's increments are held back instead.
	holdAfter = 250 * time.Millisecond
	// rejectAfter is the same for increments that must keep their place among other messages, and so are rejected.
	rejectAfter = time.Second

	maxDownloads = 1024     // counters of a stream that are read in the background
	maxHeldBytes = 32 << 20 // of their increments
	heldOverhead = 512      // bytes that a held message is charged besides its contents
)

var (
	errDownloading = fmt.Errorf("%w: %w", engine.ErrUnavailable, storage.ErrRemote)
	errHeld        = errors.New("the increment is appended later")
)

// Loader reads the totals that increments need into a cache. A counter whose total must come from a slow object store
// does not stall the others: its increments are held back in order. It is safe for concurrent use.
type Loader struct {
	cache  *Cache
	submit func(*engine.Batch)

	mu        sync.Mutex
	downloads map[string]*download // by subject
	slowSince time.Time            // when downloads was last empty
	heldBytes int
}

// download is a read of a total in the background. Loader.mu guards held and bytes.
type download struct {
	held  *engine.Batch // nil if empty
	bytes int
	done  chan struct{} // closed when all held increments are submitted
	err   error         // valid after that
}

// NewLoader returns a loader that passes the increments that it has held back to submit.
func NewLoader(cache *Cache, submit func(*engine.Batch)) *Loader {
	return &Loader{cache: cache, submit: submit}
}

// Prepare reads the totals for a batch that is about to be appended. It rejects the increments whose total cannot be
// read. Those that it holds back stay in the batch as rejected messages without a reply subject.
func (l *Loader) Prepare(ctx context.Context, b *engine.Batch) {
	if engine.ReadsSlowly(l.cache.stream.Engine()) {
		l.cache.prefetch(ctx, b)
	}
	ctx = storage.WithDownloadHook(ctx, l.awaitBriefly)
	for i := range b.Messages {
		m := &b.Messages[i]
		if m.Deriver == nil || cmp.Or(m.Refusals[:]...) != nil {
			continue
		}
		err := errDownloading
		if !l.downloading(m.Subject) {
			err = l.cache.preload(ctx, m.Subject)
		}
		switch {
		case !errors.Is(err, errDownloading):
		case m.Tag == nil && m.Chain == nil && !b.Whole && !m.Continued && (i == 0 || !b.Messages[i-1].Continued):
			err = l.hold(m)
		default:
			err = l.await(m.Subject)
		}
		m.Refusals[engine.AfterSequences] = err
	}
}

func (l *Loader) downloading(name []byte) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.downloads[string(name)] != nil
}

// awaitBriefly is a download hook. It does not wait at all while the object store is known to be slow.
func (l *Loader) awaitBriefly(ready <-chan struct{}) error {
	l.mu.Lock()
	slow := len(l.downloads) > 0
	l.mu.Unlock()
	if slow || !l.closedWithin(ready, holdAfter) {
		return errDownloading
	}
	return nil
}

func (l *Loader) closedWithin(done <-chan struct{}, timeout time.Duration) bool {
	if timeout <= 0 {
		return false
	}
	expired, release := l.cache.env.Clock.After(timeout)
	defer release()
	select {
	case <-done:
		return true
	case <-expired:
		return false
	}
}

// hold moves an increment to the download of its counter. It returns the rejection for the original.
func (l *Loader) hold(m *engine.Message) error {
	size := heldOverhead + len(m.Subject) + len(m.Header) + len(m.Body) + len(m.Reply)
	l.mu.Lock()
	defer l.mu.Unlock()
	d := l.downloadLocked(m.Subject)
	if d == nil || l.heldBytes+size > maxHeldBytes {
		return errDownloading
	}
	if d.held == nil {
		d.held = intake.NewBatch()
	}
	held := d.held.Add(m.Subject, m.Header, m.Body, m.Reply)
	held.ID = d.held.Keep(m.ID) // an increment can have no expectation or rollup
	held.TTL = m.TTL
	held.Deriver = m.Deriver
	d.bytes += size
	l.heldBytes += size
	m.Reply = nil
	return errHeld
}

// await waits for the download of a counter. All such waits together last for at most rejectAfter.
func (l *Loader) await(name []byte) error {
	l.mu.Lock()
	d := l.downloadLocked(name)
	left := rejectAfter - l.cache.env.Clock.Now().Sub(l.slowSince)
	l.mu.Unlock()
	if d == nil || !l.closedWithin(d.done, left) {
		return errDownloading
	}
	return d.err
}

// downloadLocked returns the download of a counter, and starts it if necessary. It returns nil if there are too many.
func (l *Loader) downloadLocked(subject []byte) *download {
	name := string(subject)
	if d := l.downloads[name]; d != nil || len(l.downloads) >= maxDownloads {
		return d
	}
	if len(l.downloads) == 0 {
		l.downloads = make(map[string]*download)
		l.slowSince = l.cache.env.Clock.Now()
	}
	d := &download{done: make(chan struct{})}
	l.downloads[name] = d
	// Go needs a lock whose holder may be waiting for the caller.
	go l.cache.stream.Go(func(ctx context.Context) { l.run(ctx, name, d) })
	return d
}

// run reads a total, and submits the increments that have waited for it.
func (l *Loader) run(ctx context.Context, name string, d *download) {
	defer close(d.done)
	d.err = l.cache.preload(ctx, []byte(name))
	for b := l.takeHeld(name, d); b != nil; b = l.takeHeld(name, d) {
		for i := range b.Messages {
			b.Messages[i].Refusals[engine.AfterSequences] = d.err
		}
		l.submit(b)
	}
}

// takeHeld returns the held increments of a download, or ends it if there are none.
func (l *Loader) takeHeld(name string, d *download) *engine.Batch {
	l.mu.Lock()
	defer l.mu.Unlock()
	b := d.held
	l.heldBytes -= d.bytes
	d.held = nil
	d.bytes = 0
	if b == nil {
		delete(l.downloads, name)
	}
	return b
}
