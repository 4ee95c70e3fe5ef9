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

// LameDuck describes how a server sends its clients away.
type LameDuck struct {
	Grace    time.Duration // before the first client is closed
	Duration time.Duration // until the last one is closed, including Grace
	// Notify asks the clients to move to other servers.
	Notify func()
	// Prepared, if set, is closed when the server's own work no longer needs any connection.
	Prepared <-chan struct{}
	// Keeps, if set, selects the clients that are left to the shutdown.
	Keeps func(*Conn) bool
}

// Leave closes the listeners, notifies the clients, and closes those that stay. It returns when that is done, the
// duration is over, or ctx ends.
func (m *Manager) Leave(ctx context.Context, l LameDuck) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(m.ctx, cancel)()
	began := m.clock.Now()
	elapsed := func() time.Duration { return m.clock.Now().Sub(began) }
	m.StopAccepting()
	m.config.Log.Noticef("Entering lame duck mode, stop accepting new clients")
	l.Notify()
	if !m.awaitPrepared(ctx, l) { // the shutdown knows which connections the unfinished work needs
		return
	}
	if m.Len() == 0 && len(m.AcceptedLeafs()) == 0 {
		return
	}
	if m.clock.Sleep(ctx, l.Grace-elapsed()) {
		m.config.Log.Noticef("Closing existing clients")
		m.closeGradually(ctx, max(l.Duration-elapsed(), 0), l.Keeps)
	}
}

func (m *Manager) awaitPrepared(ctx context.Context, l LameDuck) (prepared bool) {
	if l.Prepared == nil {
		return true
	}
	over, stop := m.clock.After(l.Duration)
	defer stop()
	select {
	case <-l.Prepared:
		return true
	case <-over:
	case <-ctx.Done():
	}
	return false
}

// closeGradually closes the clients and accepted leaf nodes in random order within the given time, so that they do not
// all reconnect elsewhere at once. It returns early when ctx ends.
func (m *Manager) closeGradually(ctx context.Context, within time.Duration, keeps func(*Conn) bool) {
	var closers []func(Reason)
	for _, c := range m.Conns() {
		if keeps == nil || !keeps(c) {
			closers = append(closers, c.Close)
		}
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
