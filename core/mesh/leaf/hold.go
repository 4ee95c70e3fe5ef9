package leaf

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/core/mesh/peer"
	"github.com/trellismq/trellis/core/mesh/peerproto"
)

const (
	// maxHoldBytes bounds the memory of the holds that one connection has at its hub.
	maxHoldBytes = 64 << 20
	// Approximate bytes of a hold with its goroutines, and of each subject apart from its text.
	holdSize, holdSubjectSize = 8 << 10, 512
	// maxHoldID keeps the answer within the leaf node's maximum control line.
	maxHoldID = 64
)

// holdState is a connection's part in the holds of a leaf cluster; see [peerproto.LeafHold].
type holdState struct {
	answers sync.Map     // at a leaf node: by ID, a chan string for the Error of the hub's answer
	bytes   atomic.Int64 // at a hub; only the goroutine that reads raises it
}

func holdLine(h peerproto.LeafHold) []byte { return (&peerproto.LeafInfo{Hold: &h}).Line() }

// Hold implements [delivery.Hub].
func (l *link) Hold(id string, subjects []string) (await func(context.Context) error) {
	gate := l.state.Load().gate.Load()
	subjects = slices.DeleteFunc(slices.Clone(subjects), func(name string) bool {
		return !gate.mayReceiveSome(name, "")
	})
	if len(subjects) == 0 {
		return func(context.Context) error { return nil }
	}
	line := holdLine(peerproto.LeafHold{ID: id, Subjects: subjects})
	if limit := l.conn.PeerLimits().Line; len(line) > limit {
		return func(context.Context) error {
			return fmt.Errorf("the subjects exceed the hub's maximum control line of %d bytes", limit)
		}
	}
	answer := make(chan string, 1)
	l.holds.answers.Store(id, answer)
	l.conn.Send(line)
	return func(ctx context.Context) error {
		defer l.holds.answers.Delete(id)
		return l.awaitHold(ctx, answer)
	}
}

func (l *link) awaitHold(ctx context.Context, answer <-chan string) error {
	select {
	case refusal := <-answer:
		if refusal != "" {
			return fmt.Errorf("the hub refuses: %s", peer.Printable(refusal))
		}
		return nil
	case <-l.conn.Released():
		return errors.New("the connection to the hub is closed")
	case <-ctx.Done():
		return fmt.Errorf("waiting for the hub: %w", ctx.Err())
	}
}

// Release implements [delivery.Hub].
func (l *link) Release(id string) { l.conn.Send(holdLine(peerproto.LeafHold{ID: id, Release: true})) }

// receiveHold handles a leaf node's request, or a hub's answer.
func (l *link) receiveHold(h *peerproto.LeafHold) {
	switch b := l.state.Load(); {
	case len(h.ID) > maxHoldID:
		l.conn.Fail(peer.ProtocolViolation, fmt.Sprintf("the ID of a hold is longer than %d bytes", maxHoldID))
	case b.Spoke:
		answer, awaited := l.holds.answers.LoadAndDelete(h.ID)
		if awaited {
			answer.(chan string) <- h.Error
		}
	case h.Release:
		l.manager.sessions.Dispatcher().Holds().ReleaseForLeaf(&b.LeafLink, h.ID)
	default:
		if err := l.startHold(b, h.ID, h.Subjects); err != nil {
			l.conn.Send(holdLine(peerproto.LeafHold{ID: h.ID, Error: err.Error()}))
		}
	}
}

// startHold holds those of the subjects that the leaf node may receive, and confirms that later.
func (l *link) startHold(b *binding, id string, requested []string) error {
	subjects, except, err := b.gate.Load().sendable(requested)
	if err != nil {
		return err
	}
	size := int64(holdSize)
	for _, name := range slices.Concat(subjects, except) {
		size += int64(holdSubjectSize + len(name))
	}
	if l.holds.bytes.Load()+size > maxHoldBytes {
		return errors.New("the connection has too many holds")
	}
	d := l.manager.sessions.Dispatcher()
	ended, err := d.Holds().HoldForLeaf(&b.LeafLink, id, subjects, except)
	if err != nil {
		return err
	}
	l.holds.bytes.Add(size)
	go func() {
		defer l.holds.bytes.Add(-size)
		d.Holds().Settle()
		l.conn.Send(holdLine(peerproto.LeafHold{ID: id}))
		<-ended
	}()
	return nil
}
