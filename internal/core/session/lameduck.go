package session

import (
	"context"
	"math/rand/v2"
	"time"
)

// Bounds of the pause between closing two connections in lame duck mode.
const (
	maxClosePause = time.Second
	minClosePause = time.Millisecond // with more connections than fit, several are closed at a time
)

// CloseGradually closes all clients and accepted leaf nodes in random order within the given time, so that they do not
// all reconnect elsewhere at once. It returns early when ctx ends.
func (m *Manager) CloseGradually(ctx context.Context, within time.Duration) {
	var closers []func(Reason)
	for _, c := range m.Conns() {
		closers = append(closers, c.Close)
	}
	for _, l := range m.AcceptedLeafs() {
		closers = append(closers, l.Disconnect)
	}
	shuffle(closers)
	groupSize, interval := closePace(len(closers), within)
	for i, disconnect := range closers {
		if i > 0 && i%groupSize == 0 && !m.clock.Sleep(ctx, interval/2+rand.N(interval/2+1)) {
			return
		}
		disconnect(ServerShutdown)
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
