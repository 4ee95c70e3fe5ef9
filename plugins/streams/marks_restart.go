package streams

import (
	"context"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

// restartMarks obtains the marks of the streams that restart on this server, because their own was removed. A server
// that has joined since that one died has none of them.
type restartMarks struct {
	keeper *markKeeper

	mu       wait.Mutex                // held during a fetch, which serves all streams that are restarting by then
	recalled map[*meta.Assignment]bool // by the last fetch; guarded by mu
}

// recall implements streamhost.RestartMarkRecall.
func (r *restartMarks) recall(ctx context.Context, wanted *meta.Assignment) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	exchange := r.keeper.exchange
	if exchange == nil || !isOnOwnDisks(wanted) || r.recalled[wanted] {
		return nil
	}
	marks, err := exchange.fetch(ctx)
	if err != nil {
		return err
	}
	group := exchange.cluster.Meta
	r.recalled = make(map[*meta.Assignment]bool)
	for _, a := range append(group.All(), wanted) {
		if !a.Restarting || !mayServe(group.Name(), a) {
			continue
		}
		r.recalled[a] = true
		if mark, known := marks[a.ID]; known {
			r.keeper.tracker.Raise(a.ID, mark)
		}
	}
	r.keeper.signal()
	return nil
}
