package storemove

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	streaming "github.com/trellismq/trellis/plugins/streaming/store"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/controller"
)

const (
	// workers is how many streams move at once. Each holds a few pages of messages in memory.
	workers = 4
	// lease is how long a pass takes up further streams after the command's last request.
	lease = 5 * time.Second
	// attempts is how often a pass tries a stream. A replica that is reloaded during its copy needs a second one.
	attempts = 2
	// maxFailures is how many failures a report describes.
	maxFailures = 5
)

var errNotRunning = errors.New("this server does not run it; see its log and /healthz")

// pass moves everything that one server has selected at its start.
type pass struct {
	server   *Server
	log      *slog.Logger
	query    Selection
	maxWait  time.Duration
	moveFrom bool          // the configuration has asked for it
	done     chan struct{} // closed at its end

	mu      sync.Mutex
	status  PassStatus
	renewed time.Time
}

func (p *pass) renew() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.renewed = time.Now()
}

func (p *pass) wanted(ctx context.Context) bool {
	if p.moveFrom && !isConfigured(p.server.Stores, p.query) {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return ctx.Err() == nil && time.Since(p.renewed) < lease
}

func (p *pass) snapshot() *PassStatus {
	p.mu.Lock()
	defer p.mu.Unlock()
	status := p.status
	status.Failures = slices.Clone(status.Failures)
	return &status
}

// record counts the result of one move.
func (p *pass) record(what string, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err == nil {
		p.status.Moved++
		return
	}
	p.log.Warn("Failed to move data to another store", "data", what, "store", p.query.To, "error", err)
	p.status.Failed++
	if len(p.status.Failures) < maxFailures {
		p.status.Failures = append(p.status.Failures, fmt.Sprintf("%s: %v", what, err))
	}
}

func (p *pass) run(ctx context.Context) {
	if err := p.moveAll(ctx); err != nil {
		p.record(fmt.Sprintf("store %q", p.query.From), err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.status.Running = false
	close(p.done)
}

func (p *pass) moveAll(ctx context.Context) error {
	s, q := p.server, p.query
	inv, err := s.takeInventory(ctx, q.From)
	if err != nil {
		return err
	}
	p.log.Info("Moving the contents of a store", "from", q.From, "store", q.To)
	p.moveStreams(ctx, inv.held)
	if s.Deployments != nil && s.movesState(q) && p.wanted(ctx) {
		if err := s.Deployments.MoveOut(ctx, q.From, q.To); err != nil || inv.hasDeployments() {
			p.record("the deployed transforms", err)
		}
	}
	if target := s.Stores.Store(q.To); inv.meta && target != nil && s.movesState(q) && p.wanted(ctx) {
		p.record("the cluster's metadata", s.Meta.MoveTo(ctx, target))
	}
	return p.forgetAbsent(ctx, inv)
}

func (p *pass) moveStreams(ctx context.Context, streams []*stream) {
	queue := make(chan *stream, len(streams))
	for _, s := range streams {
		if p.server.moves(s, p.query) {
			queue <- s
		}
	}
	close(queue)
	var running sync.WaitGroup
	for range workers {
		running.Go(func() {
			for s := range queue {
				if p.wanted(ctx) {
					p.record(s.String(), p.moveWithRetry(ctx, s))
				}
			}
		})
	}
	running.Wait()
}

func (p *pass) moveWithRetry(ctx context.Context, s *stream) (err error) {
	for range attempts {
		err = p.moveStream(ctx, s)
		if err == nil || errors.Is(err, controller.ErrBlocked) || !p.wanted(ctx) {
			break
		}
	}
	return err
}

func (p *pass) moveStream(ctx context.Context, s *stream) error {
	shared := p.server.isShared(p.query.From) || p.server.isShared(p.query.To)
	switch local := p.server.copyOf(s.id); {
	case local != nil && shared:
		return local.MoveShared(ctx, p.query.From, p.query.To, p.maxWait)
	case local != nil:
		return local.MoveOut(ctx, p.query.From, p.query.To, p.maxWait)
	case s.plain != nil && !shared:
		return p.movePlain(ctx, s.plain)
	case s.name == streaming.RegistryName && p.server.MoveRegistry != nil:
		return p.server.MoveRegistry(ctx, p.query.To, p.maxWait)
	case p.server.streams()[s.id] == nil: // it was deleted
		return nil
	}
	return errNotRunning
}

// movePlain moves a stream that no controller owns. One that is on its way to a third store goes there.
func (p *pass) movePlain(ctx context.Context, s *engine.Stream) error {
	from := p.query.From
	for pause := (wait.Backoff{First: time.Millisecond, Limit: 100 * time.Millisecond}); ; {
		status := s.MoveStatus()
		own, home := status.Destination == "" || status.Destination == from, s.Settings().Store
		target := status.Destination
		switch {
		case errors.Is(s.Refusing(), engine.ErrDeleted):
			return nil
		case home != from && status.Destination != from && !status.Running:
			return nil
		case own && (home == from || status.Destination == from):
			target = p.query.To
		}
		if target != "" {
			if err := p.steer(ctx, s, target); err != nil {
				return err
			}
		}
		if !wait.Sleep(ctx, pause.Next()) {
			return ctx.Err()
		}
	}
}

// steer keeps a plain stream moving to a store. After a failure it cancels a move to the pass's target, which the
// engine would retry for good.
func (p *pass) steer(ctx context.Context, s *engine.Stream, target string) error {
	err := controller.Steer(ctx, s, target)
	if err == nil || errors.Is(err, engine.ErrDeleted) {
		return nil
	}
	if target == p.query.To {
		_ = s.MoveTo(ctx, s.Settings().Store) // the first error says more
	}
	return err
}

// forgetAbsent removes the catalogue's entries for logs that the store no longer has. A server that is killed would
// otherwise report them as offline. before is the inventory from the start of the pass.
func (p *pass) forgetAbsent(ctx context.Context, before *inventory) error {
	inv, err := p.server.takeInventory(ctx, p.query.From)
	catalogue := p.server.Stores.Catalogue()
	if err != nil || catalogue == nil || p.server.Stores.Store(p.query.From) == nil {
		return err
	}
	for _, id := range inv.absentLogs(p.query.From) {
		known := inv.all[ownerOf(id)] != nil || before.listed[id] // or else its stream is being created
		if where, _ := catalogue.Where(id); known && where == p.query.From {
			if err := catalogue.Forget(id); err != nil {
				return err
			}
		}
	}
	return nil
}
