package engine

import (
	"cmp"
	"errors"
	"sync"

	"golang.org/x/sync/errgroup"
)

// How many streams of shared stores are loaded, and closed, at a time. A load holds a page, and closings share commits.
const (
	overlappingLoads    = 8
	overlappingClosings = 64
)

// closeEach closes streams with do, and joins the errors. The calls for streams in shared stores overlap,
// since they mostly wait for round trips.
func closeEach(streams []*Stream, do func(*Stream) error) error {
	errs := make([]error, len(streams))
	var calls errgroup.Group
	calls.SetLimit(overlappingClosings)
	for i, s := range streams {
		if !s.store.shared.Load() {
			errs[i] = do(s)
			continue
		}
		calls.Go(func() error {
			errs[i] = do(s)
			return nil
		})
	}
	_ = calls.Wait() // errs has the errors
	return errors.Join(errs...)
}

// streamLoads loads streams. Once one has shown its store to be shared, the loads of the others in it overlap.
type streamLoads struct {
	shared map[string]bool // by store
	calls  errgroup.Group

	mu     sync.Mutex
	loaded []*Stream
	err    error // of the first failure, after which no load starts
}

func newStreamLoads() *streamLoads {
	l := &streamLoads{shared: make(map[string]bool)}
	l.calls.SetLimit(overlappingLoads)
	return l
}

func (l *streamLoads) start(store string, load func() (*Stream, error)) {
	if !l.shared[store] {
		s := l.run(load)
		l.shared[store] = s != nil && s.store.shared.Load()
		return
	}
	l.calls.Go(func() error {
		l.run(load)
		return nil
	})
}

func (l *streamLoads) run(load func() (*Stream, error)) *Stream {
	l.mu.Lock()
	hasFailed := l.err != nil
	l.mu.Unlock()
	if hasFailed {
		return nil
	}
	s, err := load()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.err = cmp.Or(l.err, err)
	if err == nil {
		l.loaded = append(l.loaded, s)
	}
	return s
}

// wait returns the loaded streams, which the caller must close after an error.
func (l *streamLoads) wait() ([]*Stream, error) {
	_ = l.calls.Wait() // err has the error
	return l.loaded, l.err
}
