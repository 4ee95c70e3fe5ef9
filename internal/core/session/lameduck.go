package session

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"
)

// Bounds of the pause between closing two connections in lame duck mode.
const (
	maxClosePause = time.Second
	minClosePause = time.Millisecond // with more connections than fit, several are closed at a time
)

// CloseGradually closes all connections in random order within the given time, so that the clients do not all
// reconnect elsewhere at once. It returns early when ctx ends.
func (m *Manager) CloseGradually(ctx context.Context, within time.Duration) {
	conns := m.Conns()
	shuffle(conns)
	groupSize, interval := closePace(len(conns), within)
	for group := range slices.Chunk(conns, groupSize) {
		if group[0] != conns[0] && !m.clock.Sleep(ctx, interval/2+rand.N(interval/2+1)) {
			return
		}
		for _, c := range group {
			c.Close(ServerShutdown)
		}
	}
}

// closePace returns how many of n connections to close at a time, and the longest pause between groups.
func closePace(n int, within time.Duration) (groupSize int, interval time.Duration) {
	interval = within / time.Duration(max(n, 1))
	if interval >= minClosePause {
		return 1, min(interval, maxClosePause)
	}
	groups := max(int(within/minClosePause), 1)
	return max((n+groups-1)/groups, 1), minClosePause
}
