package state

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/base/redact"
)

const (
	// The pause between the retries of a message doubles from minRetryPause to maxRetryPause.
	minRetryPause = 10 * time.Millisecond
	maxRetryPause = time.Second
	// holdUpPatience is for how long a client must have made no progress before that is reported.
	holdUpPatience = 2 * time.Second
)

// obstacle is a stream or a publish transform that says "not now". Only one of the two names is set.
type obstacle struct{ account, stream, transform string }

func (o obstacle) String() string {
	if o.stream != "" {
		return fmt.Sprintf("Stream %q in account %q", o.stream, o.account)
	}
	return fmt.Sprintf("Transform %q in account %q", o.transform, o.account)
}

// HoldUp describes a stream or a transform for which clients have been waiting. Only one of the two names is set.
type HoldUp struct {
	Account, Stream, Transform string
	Clients                    int
	Reason                     string // of the latest retry, without anything that a transform has said
}

// holdUps has the obstacles that keep clients waiting. An entry ends with its last client.
type holdUps struct {
	mu  sync.Mutex
	all map[obstacle]*HoldUp
}

// HoldUps returns what has kept clients waiting for their acknowledgements for some seconds.
func (m *Manager) HoldUps() (list []HoldUp) {
	m.holdUps.mu.Lock()
	defer m.holdUps.mu.Unlock()
	for _, h := range m.holdUps.all {
		list = append(list, *h)
	}
	slices.SortFunc(list, func(a, b HoldUp) int {
		return cmp.Or(
			cmp.Compare(a.Account, b.Account), cmp.Compare(a.Stream, b.Stream), cmp.Compare(a.Transform, b.Transform))
	})
	return list
}

// holdUp paces the retries of one client at one obstacle, and lists the client if they fail for long. It belongs to
// one goroutine.
type holdUp struct {
	manager  *Manager
	obstacle obstacle
	since    time.Time     // of the first failure in a row
	last     time.Duration // the latest pause, or 0 if there has been progress since
	listed   bool
}

func (m *Manager) newHoldUp(o obstacle) *holdUp { return &holdUp{manager: m, obstacle: o} }

// pause sleeps after a failed attempt.
func (h *holdUp) pause(failure error) {
	m := h.manager
	if h.last == 0 {
		h.since = m.now()
	}
	if m.now().Sub(h.since) >= holdUpPatience {
		h.list(redact.Rejection(failure))
	}
	h.last = min(max(2*h.last, minRetryPause), maxRetryPause)
	m.sleep(h.last)
}

func (h *holdUp) list(reason string) {
	m, o := h.manager, h.obstacle
	m.holdUps.mu.Lock()
	defer m.holdUps.mu.Unlock()
	entry := m.holdUps.all[o]
	if entry == nil {
		entry = &HoldUp{Account: o.account, Stream: o.stream, Transform: o.transform}
		put(&m.holdUps.all, o, entry)
		m.config.Log.Warnf("%s holds up MQTT clients: %s", o, reason)
	}
	entry.Reason = reason
	if !h.listed {
		h.listed = true
		entry.Clients++
	}
}

// end is called after progress, and when the client gives up.
func (h *holdUp) end() {
	h.last = 0
	if !h.listed {
		return
	}
	h.listed = false
	all := &h.manager.holdUps
	all.mu.Lock()
	defer all.mu.Unlock()
	all.all[h.obstacle].Clients--
	if all.all[h.obstacle].Clients == 0 {
		delete(all.all, h.obstacle)
	}
}
