package reread

import (
	"fmt"
	"sync"
)

// Source holds credentials that come from files. It is safe for concurrent use.
type Source[T any] struct {
	mu   sync.Mutex // guards all below
	read func() (T, error)
	last T // the latest result of read that was no error
}

// Open calls read, and fails if that does. Calls of read never overlap, so it may keep state, for example to skip the
// parsing of unchanged files. It should fail for files that are incomplete.
func Open[T any](read func() (T, error)) (*Source[T], error) {
	first, err := read()
	if err != nil {
		return nil, err
	}
	return &Source[T]{read: read, last: first}, nil
}

// Use reads the credentials and calls connect with them. If they cannot be read, it passes the latest ones that could,
// and an error of connect then says so too.
func (s *Source[T]) Use(connect func(T) error) error {
	credentials, unreadable := s.current()
	err := connect(credentials)
	if err != nil && unreadable != nil {
		return fmt.Errorf("%w (with earlier credentials, because the current ones cannot be read: %v)", err, unreadable)
	}
	return err
}

func (s *Source[T]) current() (credentials T, unreadable error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	fresh, err := s.read()
	if err == nil {
		s.last = fresh
	}
	return s.last, err
}
