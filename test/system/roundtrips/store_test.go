//go:build integration

package roundtrips

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file"
)

// roundTrip is longer than the deadline of an inline get.
const roundTrip = 12 * time.Millisecond

// distantDriver is the file driver behind a network.
type distantDriver struct {
	file.Driver
	local     bool // it claims to be on this machine
	abandoned atomic.Int64

	mu        sync.Mutex
	busy      time.Duration // the time in which some call was under way
	busyUntil time.Time
}

func (d *distantDriver) Describe() storage.Description {
	description := d.Driver.Describe()
	description.Name = "distant"
	if !d.local {
		description.Capabilities = storage.Persistent
	}
	return description
}

func (d *distantDriver) Open(
	ctx context.Context, settings *option.Settings, h host.Host,
) (storage.Store, storage.Opening, error) {
	store, opening, err := d.Driver.Open(ctx, settings, h)
	opening.ReadAhead = true
	s := &distantStore{Store: store, driver: d, last: make(chan struct{})}
	close(s.last)
	return s, opening, err
}

// travel waits for one round trip.
func (d *distantDriver) travel(ctx context.Context) error {
	d.mu.Lock()
	d.busy += roundTrip - max(time.Until(d.busyUntil), 0)
	d.busyUntil = time.Now().Add(roundTrip)
	d.mu.Unlock()
	select {
	case <-time.After(roundTrip):
		return nil
	case <-ctx.Done():
		if ctx.Err() == context.DeadlineExceeded {
			d.abandoned.Add(1)
		}
		return ctx.Err()
	}
}

// trips returns the round trips so far. Those that overlap count once.
func (d *distantDriver) trips() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return int(d.busy.Round(roundTrip) / roundTrip)
}

type distantStore struct {
	storage.Store
	driver *distantDriver

	mu   sync.Mutex
	last chan struct{} // closed when the last batch is done
}

func (s *distantStore) Submit(b *storage.Batch, done func(error)) error {
	b.Lend = nil
	result := make(chan error, 1)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.Store.Submit(b, func(err error) { result <- err }); err != nil {
		return err
	}
	previous, finished := s.last, make(chan struct{})
	s.last = finished
	go func() {
		defer close(finished)
		_ = s.driver.travel(context.Background())
		<-previous
		done(<-result)
	}()
	return nil
}

func (s *distantStore) Sync(ctx context.Context) error {
	s.mu.Lock()
	last := s.last
	s.mu.Unlock()
	err := s.Store.Sync(ctx)
	<-last
	return err
}

func (s *distantStore) Read(ctx context.Context, q *storage.Query, f *storage.Frame) error {
	if err := s.driver.travel(ctx); err != nil {
		return err
	}
	return s.Store.Read(ctx, q, f)
}

func (s *distantStore) Logs(ctx context.Context, from storage.LogID, n int) ([]storage.LogInfo, error) {
	if err := s.driver.travel(ctx); err != nil {
		return nil, err
	}
	return s.Store.Logs(ctx, from, n)
}

func (s *distantStore) Documents(ctx context.Context, from, to []byte, n int) ([]storage.Document, error) {
	if err := s.driver.travel(ctx); err != nil {
		return nil, err
	}
	return s.Store.Documents(ctx, from, to, n)
}
