package storeio

import (
	"context"

	"github.com/trellismq/trellis/sdk/storage"
)

// Local is a session for occasional writes by several goroutines. After a failed write, it reopens the session before
// the next one.
type Local struct {
	storage.Reader
	turn    chan struct{} // holds a token during Do; guards the fields below
	session Session
	failed  bool
}

// NewLocal returns a Local that takes over a session.
func NewLocal(s Session) *Local {
	return &Local{Reader: s.Store, turn: make(chan struct{}, 1), session: s}
}

// Do calls write with exclusive use of the session.
func (l *Local) Do(ctx context.Context, write func(*Session) error) error {
	select {
	case l.turn <- struct{}{}:
		defer func() { <-l.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if l.failed {
		opening, err := l.session.Reopen(ctx)
		if err != nil {
			return err
		}
		l.session.Epoch, l.session.Number = opening.Epoch, 0
	}
	err := write(&l.session)
	l.failed = err != nil
	return err
}

// Write is Session.Write.
func (l *Local) Write(ctx context.Context, durability storage.Durability, ops ...storage.Op) error {
	return l.Do(ctx, func(s *Session) error { return s.Write(ctx, durability, ops...) })
}

// Apply is Session.Apply.
func (l *Local) Apply(ctx context.Context, ops ...storage.Op) error {
	return l.Write(ctx, storage.Durable, ops...)
}
