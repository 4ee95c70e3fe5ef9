package storemove

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"
)

// progressWait is how long a request waits for the end of its pass before it reports the progress.
const progressWait = 500 * time.Millisecond

// Service answers the requests to one server. It is safe for concurrent use.
type Service struct {
	log    *slog.Logger
	ctx    context.Context // ends with Close
	cancel context.CancelFunc

	mu     sync.Mutex
	latest *pass // nil before the first
}

// NewService returns a service, which must be closed.
func NewService(log *slog.Logger) *Service {
	s := &Service{log: log}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}

// Close interrupts the pass, and waits for its end.
func (s *Service) Close() {
	s.mu.Lock()
	s.cancel()
	latest := s.latest
	s.mu.Unlock()
	if latest != nil {
		<-latest.done
	}
}

// Check refuses a selection that makes no sense.
func (s Selection) Check() error {
	switch {
	case s.From == "" || s.To == "":
		return errors.New("a move needs the names of two stores")
	case s.From == s.To:
		return errors.New("a store cannot be moved to itself")
	}
	return nil
}

// Answer completes a report, whose ID is set, and starts or continues the pass that the request asks of this server.
func (s *Service) Answer(ctx context.Context, server *Server, q Request, r *Report) (err error) {
	if err := q.Check(); err != nil {
		return err
	}
	if q.Run == r.ID && server.has(q.From) && server.refusal(q.Selection) == "" {
		s.start(server, q)
	}
	s.mu.Lock()
	latest := s.latest
	s.mu.Unlock()
	if latest != nil && q.Run == r.ID && latest.query == q.Selection {
		latest.renew()
		select {
		case <-latest.done:
		case <-time.After(progressWait):
		case <-ctx.Done():
		}
	}
	if latest != nil {
		r.Pass = latest.snapshot() // before the contents, which then include all that a finished pass has done
	}
	if q.Run == "" || q.Run == r.ID {
		r.Contents, err = server.contents(ctx, q.Selection)
	}
	return err
}

// start starts a pass, unless one is running or the request is for the latest one.
func (s *Service) start(server *Server, q Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.latest != nil {
		if status := s.latest.snapshot(); status.Running || status.ID == q.Pass {
			return
		}
	}
	if s.ctx.Err() != nil {
		return
	}
	s.latest = &pass{
		server: server, log: s.log, query: q.Selection, maxWait: q.MaxWait, done: make(chan struct{}),
		status: PassStatus{Selection: q.Selection, ID: q.Pass, Running: true}, renewed: time.Now(),
		moveFrom: q.MoveFrom,
	}
	go s.latest.run(s.ctx)
}
