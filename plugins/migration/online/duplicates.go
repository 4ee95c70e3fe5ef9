package online

import (
	"context"
	"errors"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/migration/transfer"
)

// A source that drops a message as a duplicate leaves no trace of it. Its copy would be offered that message again, and
// would store it once the duplicate window has passed.

// maxLookAhead is how many of a follower's messages are read to find what a source has stored next.
const maxLookAhead = 64

// errReadEnough ends a read early.
var errReadEnough = errors.New("read enough")

// dropsDuplicates reports whether the follower checks the IDs of the link's messages, and that is a reason to refuse.
func (l *link) dropsDuplicates() bool {
	f := l.follower
	return !l.isMirror() && f.original.config.Window > 0 && !f.account.migration.ignores(f.name)
}

// mayHaveDropped reports whether the follower may have dropped the upstream's next message after an exact position. A
// source takes messages in order, so it cannot have dropped later ones otherwise.
func (l *link) mayHaveDropped(ctx context.Context, position uint64, last tail) (bool, error) {
	if !l.dropsDuplicates() || last.seq <= position {
		return false, nil
	}
	if l.upstream == nil { // its messages cannot be read
		return true, nil
	}
	next, err := l.upstream.firstMatch(ctx, l.filters(), max(position+1, l.origin.StartSeq))
	if err != nil || next == nil {
		return false, err
	}
	id := string(header.Get(next.Header, "Nats-Msg-Id"))
	return id != "" && l.follower.mayHaveHadID(id), nil
}

// storedNext returns the upstream sequence of the link's first message that the follower has and its copy lacks, or 0
// if that is not known.
func (l *link) storedNext(ctx context.Context, follower *streamInfo) (upstreamSeq uint64, err error) {
	f := l.follower
	expected := f.state.Last + 1
	r := reader{from: f.account.from, stream: follower, next: expected}
	r.last = min(follower.State.LastSeq, f.state.Last+maxLookAhead)
	r.take = func(m *transfer.Message) error {
		if m.Seq != expected {
			return errReadEnough
		}
		expected++
		key, seq, ok := parseSourceHeader(header.Get(m.Header, "Nats-Stream-Source"))
		if !ok || !l.hasKey(key) {
			return nil
		}
		upstreamSeq = seq
		return errReadEnough
	}
	if err := r.run(ctx); !errors.Is(err, errReadEnough) {
		return 0, err
	}
	return upstreamSeq, nil
}
