package replica

import (
	"cmp"
	"context"
	"sync"
	"time"
)

const (
	// repairInterval is the mean time between two looks at the damage that the store has found.
	repairInterval = time.Minute
	// followUpInterval takes its place after a repair, and doubles with each look that repairs nothing. Uploads and
	// compaction stop at the first damaged record, so they find the next one only once that is repaired.
	followUpInterval = time.Second
)

// repairer repairs damaged messages that no client reads, such as those that the store's scrubbing finds.
type repairer struct {
	replica *Replica

	mu       sync.Mutex
	interval time.Duration // mean time until the next look
	repairs  uint64        // the engine's count at the last look
	timer    *time.Timer
	cancel   context.CancelFunc // of the repair in progress
	stopped  bool
	running  sync.WaitGroup
}

func (m *repairer) schedule() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stopped || m.timer != nil {
		return
	}
	m.interval = min(2*cmp.Or(m.interval, repairInterval), repairInterval)
	if repairs := m.replica.engine.Repairs(); repairs != m.repairs {
		m.repairs = repairs
		m.interval = followUpInterval
	}
	jitter := time.Duration(m.replica.options.Node.Random().Int64N(int64(m.interval)))
	m.timer = time.AfterFunc(m.interval/2+jitter, m.repair)
}

func (m *repairer) repair() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	m.mu.Lock()
	m.timer = nil
	m.cancel = cancel
	if m.stopped {
		m.mu.Unlock()
		return
	}
	m.running.Add(1)
	m.mu.Unlock()
	defer m.running.Done()
	if r := m.replica; r.group.Current() {
		if err := r.engine.Repair(ctx); err != nil && ctx.Err() == nil {
			r.logger.Warn("Failed to replace damaged messages, will retry", "error", err)
		}
	}
	m.schedule()
}

// stop ends the repairs, and waits for one in progress.
func (m *repairer) stop() {
	m.mu.Lock()
	m.stopped = true
	if m.timer != nil {
		m.timer.Stop()
	}
	if m.cancel != nil {
		m.cancel()
	}
	m.mu.Unlock()
	m.running.Wait()
}
