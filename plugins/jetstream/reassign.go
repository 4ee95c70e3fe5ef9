package jetstream

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/mirror"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// Reassignment gives streams of one account to another while no server runs. Internal use: only the store commands
// need it.
type Reassignment struct {
	From, To string
	Streams  []string
	// ReplaceEmpty lets a stream replace one of its name that has never had a message.
	ReplaceEmpty bool
	// Moved is called for each stream once it is in its new account.
	Moved func(*api.RestoreRequest)
}

// Run changes the account of the streams in place. A copy would lack what no snapshot has, such as waiting dead letters
// and the IDs of removed messages.
func (r Reassignment) Run(ctx context.Context, o *config.Options, in engine.Options) error {
	if _, enabled := limitsAtRest(o, r.To); !enabled {
		return notEnabledAtRest(r.To)
	}
	byStore := make(map[string][]engine.Name)
	about := make(map[string]*api.RestoreRequest)
	noStore := func(api.Storage) string { return "" } // no stream is created
	err := withStoppedServer(ctx, o, in, []string{r.From, r.To}, noStore, func(js *JetStream) error {
		from := js.OpenUnserved(r.From, AccountLimits{Limits: api.Unlimited()})
		defer from.Close()
		to := js.OpenUnserved(r.To, AccountLimits{Limits: api.Unlimited()})
		defer to.Close()
		streams, err := r.choose(from, to)
		if err != nil {
			return fmt.Errorf("%w; nothing was moved", err)
		}
		for _, s := range streams {
			if err := prepareMove(ctx, s, to); err != nil {
				return fmt.Errorf("stream %q: %w; nothing was moved", s.Name, err)
			}
			store := s.engine.Settings().Store
			byStore[store] = append(byStore[store], s.engine.Name())
			about[s.Name] = &api.RestoreRequest{Config: *s.Config(), State: s.state()}
		}
		return nil
	})
	if err != nil {
		return err
	}
	done := func(name engine.Name) { r.Moved(about[name.Stream]) }
	for _, store := range slices.Sorted(maps.Keys(byStore)) {
		if err := engine.Reassign(ctx, in.Stores, store, byStore[store], r.To, done); err != nil {
			return fmt.Errorf("store %q: %w", store, err)
		}
	}
	return nil
}

// choose returns the streams to move, or an error if one of them conflicts with a stream of the new account.
func (r Reassignment) choose(from, to *UnservedAccount) (streams []*stream, _ error) {
	var taken, empty []string
	for _, name := range r.Streams {
		s, err := from.account.stream(name)
		if err != nil {
			return nil, fmt.Errorf("stream %q: %w", name, err)
		}
		if to.account.overlaps(s.Config()) {
			return nil, fmt.Errorf("the subjects of stream %q overlap with a stream of account %q", name, r.To)
		}
		streams = append(streams, s)
		namesake, err := to.account.stream(name)
		switch {
		case err == api.ErrStreamNotFound:
		case err == nil && namesake.state().LastSeq < max(namesake.Config().FirstSeq, 1):
			empty = append(empty, name)
		default: // it has had messages, or is offline
			taken = append(taken, name)
		}
	}
	if len(taken) > 0 {
		return nil, fmt.Errorf("account %q already has streams of these names: %s. Delete those, or choose the "+
			"others with --stream", r.To, printable.List(taken))
	}
	if len(empty) > 0 && !r.ReplaceEmpty {
		return nil, fmt.Errorf("account %q has streams of these names that have never had a message: %s. To replace "+
			"them and their consumers, add --replace-empty", r.To, printable.List(empty))
	}
	return streams, nil
}

// prepareMove lets a stream keep its consumers on its upstreams, and deletes its empty namesake.
func prepareMove(ctx context.Context, s *stream, to *UnservedAccount) error {
	if err := mirror.KeepConsumerNames(ctx, s.engine, s.Config(), s.js.Domain); err != nil {
		return err
	}
	if !to.Exists(s.Name) {
		return nil
	}
	return to.Delete(ctx, s.Name)
}
