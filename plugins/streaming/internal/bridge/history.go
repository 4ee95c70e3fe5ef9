package bridge

import (
	"context"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streaming/store"
)

// A stream that is created again, is restored from a backup, or has lost its memory gives old sequences to new
// messages. Timestamps tell those from the messages that a subscription has had, because a restore keeps them.

// history describes the present generation of the stream.
type history struct {
	mark      store.Mark
	created   time.Time
	foundLast uint64 // the last sequence when this generation was first seen
	moved     bool   // the stream began with the channel's messages, which got new timestamps
}

// endsAt reports whether a response describes another generation. known is the last sequence that the log had heard of
// before the request.
func (h *history) endsAt(info *api.StreamInfo, known uint64) bool {
	switch {
	case h.mark.Generation == 0:
		return true
	case info.Config.Replicas > 1 && info.Cluster != nil && info.Cluster.Leader == "":
		// The replica that has answered may be behind.
		return false
	}
	return !info.Created.Equal(h.created) || info.State.LastSeq < known
}

// next returns the generation that begins with a response.
func (h *history) next(info *api.StreamInfo) history {
	return history{
		mark: store.Mark{Generation: h.mark.Generation + 1}, created: info.Created, foundLast: info.State.LastSeq,
		moved: info.Config.Metadata[sourceKey] != "",
	}
}

// continues reports whether a position that an earlier process has saved refers to this generation.
func (h *history) continues(position uint64, saved int64) bool {
	return position <= h.foundLast && (h.moved || h.created.UnixNano() <= saved)
}

// Mark implements channel.Replaceable.
func (l *Log) Mark() store.Mark {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.history.mark
}

// Rewind implements channel.Replaceable.
func (l *Log) Rewind(ctx context.Context, position uint64, at store.Mark) (uint64, error) {
	l.mu.Lock()
	h := l.history
	l.mu.Unlock()
	if position == 0 || at.Generation == 0 && h.continues(position, at.Time) {
		return position, nil
	}
	firstNew, err := l.Seek(ctx, time.Unix(0, at.Time+1))
	switch {
	case isRejection(err):
		// A deliver transform hides where the new messages begin, so any may be new.
		return 0, nil
	case err != nil:
		return 0, err
	case firstNew == 0:
		return min(position, h.foundLast), nil
	}
	return min(position, h.foundLast, firstNew-1), nil
}
