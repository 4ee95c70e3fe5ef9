package jetstream

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// Reassignment gives streams of one account to another while no server runs. Internal use: only the store commands
// need it.
type Reassignment struct {
	From, To string
	Streams  []string
	Progress Progress
	// Moved is called for each stream once it is in its new account alone.
	Moved func(*api.RestoreRequest)
}

// Run moves one stream after the other, each within its store. It deletes a stream only when its copy is complete.
func (r Reassignment) Run(ctx context.Context, o *config.Options, in engine.Options) error {
	limits, enabled := limitsAtRest(o, r.To)
	if !enabled {
		return notEnabledAtRest(r.To)
	}
	var store atomic.Value // the name of the store of the current stream
	store.Store("")
	storeOf := func(api.Storage) string { return store.Load().(string) }
	return withStoppedServer(ctx, o, in, []string{r.From, r.To}, storeOf, func(js *JetStream) error {
		from := js.OpenUnserved(r.From, AccountLimits{Limits: api.Unlimited()})
		defer from.Close()
		to := js.OpenUnserved(r.To, limits)
		defer to.Close()
		if err := r.checkConflicts(from, to); err != nil {
			return fmt.Errorf("%w; nothing was moved", err)
		}
		for _, name := range r.Streams {
			original, err := from.account.stream(name)
			if err == nil {
				store.Store(original.engine.Settings().Store)
				err = r.move(ctx, original, to)
			}
			if err != nil {
				return fmt.Errorf("stream %q stays in account %q: %w", name, r.From, err)
			}
		}
		return nil
	})
}

func (r Reassignment) checkConflicts(from, to *UnservedAccount) error {
	taken := slices.DeleteFunc(slices.Clone(r.Streams), func(name string) bool { return !to.Exists(name) })
	if len(taken) > 0 {
		return fmt.Errorf("account %q already has streams of these names: %s. Delete those, or choose the others "+
			"with --stream", r.To, printable.List(taken))
	}
	for _, name := range r.Streams {
		s, err := from.account.stream(name)
		if err != nil {
			return fmt.Errorf("stream %q: %w", name, err)
		}
		if to.account.overlaps(s.Config()) {
			return fmt.Errorf("the subjects of stream %q overlap with a stream of account %q", name, r.To)
		}
	}
	return nil
}

func (r Reassignment) move(ctx context.Context, original *stream, to *UnservedAccount) error {
	taken, err := original.takeSnapshot(ctx, true)
	if err != nil {
		return err
	}
	moved := &api.RestoreRequest{Config: *original.Config(), State: taken.State}
	if err := to.account.prepareRestore(&moved.Config); err != nil {
		return err
	}
	target := to.account.restoreTarget(&moved.Config)
	target.FromOperator = true
	target.Created = original.engine.Created() // or its mirrors and sources would take it for a new stream

	reader, writer := io.Pipe()
	var writing sync.WaitGroup
	writing.Go(func() { _ = writer.CloseWithError(taken.Write(ctx, writer, nil)) }) // closing never fails
	copied, err := to.account.restore(ctx, target, reader, r.Progress.accumulate(moved))
	_ = reader.Close() // likewise
	writing.Wait()
	if err != nil {
		return err
	}

	ctx = context.WithoutCancel(ctx) // the rest is short, and leaves the stream in one account
	moved.State = copied.state()
	if moved.State.LastSeq != taken.State.LastSeq || moved.State.Consumers != taken.State.Consumers {
		return errors.Join(errors.New("its copy differs from it"), to.Delete(ctx, moved.Config.Name))
	}
	if err := (&UnservedAccount{original.account}).Delete(ctx, moved.Config.Name); err != nil {
		return fmt.Errorf("account %q has its copy, but it cannot be deleted: %w", r.To, err)
	}
	r.Moved(moved)
	return nil
}
