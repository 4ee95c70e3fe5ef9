//go:build integration

package twins

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file"
	"github.com/trellismq/trellis/test/kit/histories"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/web"
)

// A twin with outages has this test's program as the plugin of its main store. These files, beside the store's folder,
// tell the plugin how to fail.
const (
	downFile  = "down"
	doubtFile = "doubt" // becomes downFile at the next write

	outageTime    = 200 * time.Millisecond
	outageTimeout = 5 * time.Second
)

var errDown = errors.New("the test has taken the store down")

// withFallibleStore lets the plugin serve the main store of a configuration.
func withFallibleStore(config, dir string) string {
	program, _ := os.Executable() // after a failure, the server refuses the empty path
	return strings.Replace(config, "driver: file, dir: "+histories.MainStore, fmt.Sprintf(
		"process: %q, config { dir: %q }", program, filepath.Join(dir, histories.MainStore)), 1)
}

// fallibleDriver is the file driver with outages.
type fallibleDriver struct{ file.Driver }

func (d fallibleDriver) Open(
	ctx context.Context, settings *option.Settings, h host.Host,
) (storage.Store, storage.Opening, error) {
	inner, opening, err := d.Driver.Open(ctx, settings, h)
	return &fallibleStore{Store: inner, dir: filepath.Dir(settings.String("dir"))}, opening, err
}

type fallibleStore struct {
	storage.Store
	dir     string
	stopped atomic.Bool
}

func (s *fallibleStore) isDown() bool {
	_, err := os.Stat(filepath.Join(s.dir, downFile))
	return err == nil
}

func (s *fallibleStore) Submit(b *storage.Batch, done func(error)) error {
	if s.stopped.Load() || s.isDown() {
		s.stopped.Store(true)
		return fmt.Errorf("%w: %w", storage.ErrStopped, errDown)
	}
	if os.Rename(filepath.Join(s.dir, doubtFile), filepath.Join(s.dir, downFile)) == nil {
		s.stopped.Store(true)
		return s.Store.Submit(b, func(error) { done(errDown) })
	}
	return s.Store.Submit(b, done)
}

func (s *fallibleStore) Sync(ctx context.Context) error {
	if err := s.Store.Sync(ctx); err != nil || !s.stopped.Load() {
		return err
	}
	return fmt.Errorf("%w: %w", storage.ErrStopped, errDown)
}

func (s *fallibleStore) Reopen(ctx context.Context) (storage.Opening, error) {
	if s.isDown() {
		return storage.Opening{}, errDown
	}
	opening, err := s.Store.Reopen(ctx)
	s.stopped.Store(err != nil)
	return opening, err
}

// beginOutage makes the main store of a stream's leader fail. Its result waits for the end.
func (tw *twin) beginOutage(d *histories.Disturbance) (await func()) {
	index := 0
	if tw.streams[d.Stream] != nil {
		index = tw.leaderOf(d.Stream)
	}
	dir, name := tw.options[index].Dir, downFile
	if d.Kind == histories.InDoubt {
		name = doubtFile
	}
	tw.check(os.WriteFile(filepath.Join(dir, name), nil, 0o600))
	ended := make(chan struct{})
	time.AfterFunc(outageTime, func() {
		_ = os.Remove(filepath.Join(dir, doubtFile)) // only one of them exists
		_ = os.Remove(filepath.Join(dir, downFile))
		close(ended)
	})
	return func() { <-ended }
}

func isOutage(d *histories.Disturbance) bool {
	return d != nil && (d.Kind == histories.Outage || d.Kind == histories.InDoubt)
}

// isRepeatable reports whether an action has the same result if its client repeats what has failed. A delivery counts
// as an attempt, and not each publish has an ID. Such actions come just before an outage.
func isRepeatable(action any) bool {
	switch action.(type) {
	case histories.Publish, histories.Fetch, histories.AnswerHeld, histories.Drain:
		return false
	}
	return true
}

func (tw *twin) takeInOutage(step histories.Step) (seen responses) {
	awaitTraffic := tw.startTraffic(step.Traffic)
	if !isRepeatable(step.Action) {
		seen = tw.act(step.Action)
	}
	awaitOutage := tw.beginOutage(step.Disturbance)
	if isRepeatable(step.Action) {
		tw.timeout = outageTimeout
		seen = tw.act(step.Action)
		tw.timeout = natsgo.Patience
	}
	awaitOutage()
	seen.acks = append(seen.acks, awaitTraffic()...)
	tw.awaitStores()
	clear(tw.messages)
	return seen
}

// awaitStores waits until each server says that its stores work, so that later steps meet no outage.
func (tw *twin) awaitStores() {
	for _, s := range tw.servers {
		poll.Until(tw.t, func() error {
			health, err := web.Of(s, tw.t).Ask(http.MethodGet, "/healthz")
			if err == nil && health.Status != http.StatusOK {
				return errors.New(health.Body)
			}
			return err
		})
	}
}

// isOfOutage reports whether a refusal says that a store is down.
func (e *apiError) isOfOutage() bool {
	return e != nil && strings.Contains(e.Description, "store")
}

// isGone reports whether a refusal says that there is nothing to delete.
func (e *apiError) isGone() bool {
	return e != nil && (strings.Contains(e.Description, "not found") || e.Description == "no message found")
}
