package jetstream

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/mirror"
)

// Reassignment gives streams of one account to another while no server runs. Internal use: only the store commands
// need it.
type Reassignment struct {
	From, To string
	Streams  []string
	// ReplaceEmpty lets a stream replace one of its name that has never had a message.
	ReplaceEmpty bool
	Progress     Progress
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
		settings := js.CurrentSettings()
		settings.MaxFile = -1 // it would count a stream and its copy, and the server ends up with no more than before
		js.Configure(settings)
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

// namesake is what the new account has under the name of a stream.
type namesake int

const (
	noNamesake    namesake = iota
	finishedCopy           // an interrupted run has copied the stream, and has not deleted it
	emptyNamesake          // it has never had a message
	otherStream
)

func namesakeOf(original *stream, in *UnservedAccount) namesake {
	s, err := in.account.stream(original.Name)
	switch {
	case err == api.ErrStreamNotFound:
		return noNamesake
	case err != nil: // it is offline
		return otherStream
	case s.engine.Created().Equal(original.engine.Created()) && isComplete(s.state(), original.state()):
		return finishedCopy
	case s.state().LastSeq == 0:
		return emptyNamesake
	}
	return otherStream
}

// isComplete compares a copy with its original. The number of messages may differ, because messages expire.
func isComplete(copied, original api.StreamState) bool {
	return copied.LastSeq == original.LastSeq && copied.Consumers == original.Consumers
}

func (r Reassignment) checkConflicts(from, to *UnservedAccount) error {
	namesakes := make(map[namesake][]string)
	for _, name := range r.Streams {
		s, err := from.account.stream(name)
		if err != nil {
			return fmt.Errorf("stream %q: %w", name, err)
		}
		kind := namesakeOf(s, to)
		if kind == noNamesake && to.account.overlaps(s.Config()) {
			return fmt.Errorf("the subjects of stream %q overlap with a stream of account %q", name, r.To)
		}
		namesakes[kind] = append(namesakes[kind], name)
	}
	if taken := namesakes[otherStream]; len(taken) > 0 {
		return fmt.Errorf("account %q already has streams of these names: %s. Delete those, or choose the others "+
			"with --stream", r.To, printable.List(taken))
	}
	if empty := namesakes[emptyNamesake]; len(empty) > 0 && !r.ReplaceEmpty {
		return fmt.Errorf("account %q has streams of these names that have never had a message: %s. To replace them "+
			"and their consumers, add --replace-empty", r.To, printable.List(empty))
	}
	return nil
}

func (r Reassignment) move(ctx context.Context, original *stream, to *UnservedAccount) error {
	kind := namesakeOf(original, to)
	if kind == emptyNamesake {
		if err := to.Delete(ctx, original.Name); err != nil {
			return err
		}
	}
	if kind != finishedCopy {
		if err := r.copy(ctx, original, to); err != nil {
			return err
		}
	}
	ctx = context.WithoutCancel(ctx) // the rest is short, and leaves the stream in one account
	copied, err := to.account.stream(original.Name)
	if err != nil {
		return err
	}
	moved := &api.RestoreRequest{Config: *copied.Config(), State: copied.state()}
	if !isComplete(moved.State, original.state()) {
		return errors.Join(errors.New("its copy differs from it"), to.Delete(ctx, original.Name))
	}
	if err := (&UnservedAccount{original.account}).Delete(ctx, original.Name); err != nil {
		return fmt.Errorf("account %q has its copy, but it cannot be deleted: %w", r.To, err)
	}
	r.Moved(moved)
	return nil
}

func (r Reassignment) copy(ctx context.Context, original *stream, to *UnservedAccount) error {
	taken, err := original.takeSnapshot(ctx, true)
	if err != nil {
		return err
	}
	restore := &api.RestoreRequest{Config: *original.Config(), State: taken.State}
	if err := to.account.prepareRestore(&restore.Config); err != nil {
		return err
	}
	target := to.account.restoreTarget(&restore.Config)
	target.FromOperator = true
	target.Created = original.engine.Created() // or its mirrors and sources would take it for a new stream
	target.Offsets, err = mirror.CarriedOffsets(ctx, original.engine, &restore.Config, original.js.Domain)
	if err != nil {
		return err
	}
	reader, writer := io.Pipe()
	var writing sync.WaitGroup
	writing.Go(func() { _ = writer.CloseWithError(taken.Write(ctx, writer, nil)) }) // closing never fails
	_, err = to.account.restore(ctx, target, reader, r.Progress.accumulate(restore))
	_ = reader.Close() // likewise
	writing.Wait()
	return err
}
