package webhooks

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/sdk/option"
)

// Module returns the module "webhooks".
func Module() module.Module {
	c := new(checker)
	return module.Module{
		Name:     "webhooks",
		After:    []string{"deployments", "jetstream"}, // which may also be on the hub of a leaf node
		Options:  moduleTable,
		Check:    c.checkEndpoints,
		Commands: []module.Command{{Name: "webhooks", Usage: "make a webhook secret, or test an endpoint", Run: run}},
		New: func(h *module.Host) []module.Component {
			s := &service{host: h, checker: c}
			s.endpoints.Store(new([]*endpoint))
			return []module.Component{{
				Name:            "webhooks",
				Stage:           module.AfterServices,
				NeedsTransforms: true,
				Enabled:         func(o *config.Options) bool { return len(endpointsOption.Get(h.Settings(o))) > 0 },
				Listen:          s.start,
				Prepare:         s.prepare,
				LameDuck:        s.drain,
				Stop:            s.stop,
				DrainTime:       func() time.Duration { return s.longestTimeout },
				Metrics:         s.metrics,
				Findings:        s.findings,
				Dependencies:    s.receivers,
				Transfers:       s.transfers,
			}}
		},
	}
}

// service runs the endpoints of one server. Only endpoints is used outside the steps of the life cycle.
type service struct {
	host      *module.Host
	checker   *checker
	endpoints atomic.Pointer[[]*endpoint] // the configured ones, by name
	running   sync.WaitGroup              // also counts removed endpoints that are finishing their requests
	requests  context.Context             // ends when open requests are no longer waited for
	abort     context.CancelFunc
	// longestTimeout includes earlier settings, since a request may have begun before a reload.
	longestTimeout time.Duration
}

func (s *service) start(o *config.Options) error {
	change, err := s.prepare(s.host.Context, nil, o)
	if err != nil {
		return err
	}
	s.requests, s.abort = context.WithCancel(context.Background())
	change.Commit()
	s.checker.running.Store(s)
	return nil
}

func (s *service) prepare(_ context.Context, _, next *config.Options) (config.Change, error) {
	targets := make(map[source]*target)
	for _, settings := range endpointsOption.Get(s.host.Settings(next)) {
		t, err := newTarget(settings, s.host.Dial)
		if err != nil {
			t = s.targetWith(settings)
			if t == nil {
				return nil, err
			}
			s.host.Log.Warn("The webhook is kept, and will read its files when it can", "error", err)
		}
		targets[sourceOf(settings)] = t
	}
	return module.OnCommit(func() { s.apply(targets) }), nil
}

// targetWith returns the running target that has the same settings, or nil. s may be nil.
func (s *service) targetWith(settings *option.Settings) *target {
	if s == nil {
		return nil
	}
	for _, e := range *s.endpoints.Load() {
		if t := e.target.Load(); option.Same(t.settings.Written(), settings.Written()) {
			return t
		}
	}
	return nil
}

// apply keeps the endpoints whose source is unchanged, drains the others, and starts the new ones.
func (s *service) apply(targets map[source]*target) {
	for _, t := range targets {
		s.longestTimeout = max(s.longestTimeout, t.timeout)
	}
	var next []*endpoint
	added := maps.Clone(targets)
	for _, e := range *s.endpoints.Load() {
		if targets[e.source] == nil {
			e.drain()
			continue
		}
		e.retarget(targets[e.source])
		next = append(next, e)
		delete(added, e.source)
	}
	for from, to := range added {
		e := newEndpoint(s.requests, s.host, from, to)
		s.running.Go(e.run)
		next = append(next, e)
	}
	slices.SortFunc(next, func(a, b *endpoint) int { return strings.Compare(a.name, b.name) })
	s.endpoints.Store(&next)
}

// drain waits for the open requests, each of which has a timeout. Lame duck mode would otherwise close the connections
// that their acknowledgements need. When the shutdown begins, stop takes the wait over.
func (s *service) drain() {
	for _, e := range *s.endpoints.Load() {
		e.drain()
	}
	finished := make(chan struct{})
	go func() {
		defer close(finished)
		s.running.Wait()
	}()
	select {
	case <-finished:
	case <-s.host.Context.Done():
	}
}

func (s *service) stop(ctx context.Context) {
	s.checker.running.CompareAndSwap(s, nil)
	if s.abort == nil { // the server's start has failed
		return
	}
	s.apply(nil)
	release := context.AfterFunc(ctx, s.abort)
	s.running.Wait()
	release()
	s.abort()
}
