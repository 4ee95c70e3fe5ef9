package httpapi

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/module"
)

const (
	// loginIdleTime is how long a login is kept after its latest request.
	loginIdleTime = time.Minute
	// recheckInterval is the time between the re-checks of a kept login. Each request presents its credentials anew,
	// so they must not work for long once their backend has revoked them.
	recheckInterval = 30 * time.Second
)

// login is a connection that the requests of one caller share.
type login struct {
	key    loginKey
	done   chan struct{} // closed once client or err is set
	client *client
	err    error

	// These are guarded by logins.mu.
	requests int // in progress
	lastUse  time.Time
}

// logins keeps the most recently used logins. It is safe for concurrent use.
type logins struct {
	host *module.Host

	mu      sync.Mutex
	limit   int
	pending map[loginKey]*login // apart from kept, so that wrong passwords displace no login
	kept    map[loginKey]*login
}

func newLogins(h *module.Host) *logins {
	return &logins{host: h, pending: make(map[loginKey]*login), kept: make(map[loginKey]*login)}
}

// acquire returns the caller's login, and logs in if there is none. The caller must release it.
func (ls *logins) acquire(who identity) (*login, error) {
	l, first := ls.join(who.loginKey)
	if first {
		l.client, l.err = ls.connect(who)
		ls.finish(l)
	}
	<-l.done // the server's authentication timeout bounds this
	return l, l.err
}

// join counts a request for a login. first is set if the caller must perform that login.
func (ls *logins) join(key loginKey) (l *login, first bool) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	l = ls.kept[key]
	if l != nil && (l.client.alive.Err() != nil || l.client.isOutdated()) {
		delete(ls.kept, key)
		ls.closeIfReplacedLocked(l)
		l = nil
	}
	if l == nil {
		l = ls.pending[key]
	}
	if l == nil {
		l = &login{key: key, done: make(chan struct{})}
		ls.pending[key] = l
		first = true
	}
	l.requests++
	return l, first
}

func (ls *logins) finish(l *login) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	delete(ls.pending, l.key)
	if l.err == nil {
		ls.kept[l.key] = l
	}
	close(l.done)
}

func (ls *logins) release(l *login) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	l.requests--
	l.lastUse = time.Now()
	// After this error, nats.go cannot tell whether a later subscription has been refused too.
	spent := l.requests == 0 && errors.Is(l.client.nc.LastError(), nats.ErrMaxSubscriptionsExceeded)
	if spent && ls.kept[l.key] == l {
		delete(ls.kept, l.key)
	}
	ls.closeIfReplacedLocked(l)
	ls.trimLocked()
}

// closeIfReplacedLocked closes a login that is no longer kept, once its requests have ended.
func (ls *logins) closeIfReplacedLocked(l *login) {
	if l.requests == 0 && ls.kept[l.key] != l {
		l.client.close()
	}
}

// connect opens a new connection.
func (ls *logins) connect(who identity) (*client, error) {
	return ls.makeRoomFor(who, func() (*client, error) { return connect(ls.host, who) })
}

// makeRoomFor opens a connection. At a limit of connections, the caller's own idle logins make room for it.
func (ls *logins) makeRoomFor(who identity, open func() (*client, error)) (*client, error) {
	c, err := open()
	if !isConnectionLimit(err) {
		return c, err
	}
	closed := ls.closeIdle(func(l *login) bool { return l.key.credentials == who.credentials })
	if len(closed) == 0 {
		return nil, err
	}
	for _, l := range closed {
		l.client.awaitRemoval()
	}
	return open()
}

// errServerFull is how nats.go reports the server's limit during a login. It returns ErrMaxConnectionsExceeded only for
// an established connection.
var errServerFull = errors.New("nats: " + nats.MAX_CONNECTIONS_ERR)

// isConnectionLimit reports whether the server or the account has refused a login for its number of connections.
func isConnectionLimit(err error) bool {
	return errors.Is(err, errServerFull) || errors.Is(err, nats.ErrMaxAccountConnectionsExceeded)
}

// setLimit closes the idle logins above a limit. Those in use are closed when their requests end.
func (ls *logins) setLimit(limit int) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	ls.limit = limit
	ls.trimLocked()
}

func (ls *logins) trimLocked() {
	for len(ls.kept) > ls.limit {
		var oldest *login
		for _, l := range ls.kept {
			older := oldest == nil || l.lastUse.Before(oldest.lastUse)
			if l.requests == 0 && older {
				oldest = l
			}
		}
		if oldest == nil {
			return
		}
		delete(ls.kept, oldest.key)
		oldest.client.close()
	}
}

// closeIdle closes and returns the selected logins that no request is using.
func (ls *logins) closeIdle(selects func(*login) bool) (closed []*login) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	for key, l := range ls.kept {
		if l.requests == 0 && selects(l) {
			delete(ls.kept, key)
			l.client.close()
			closed = append(closed, l)
		}
	}
	return closed
}

// expireUntil closes the logins that have been idle for loginIdleTime, until ctx ends.
func (ls *logins) expireUntil(ctx context.Context) {
	ticker := time.NewTicker(loginIdleTime / 6)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			ls.closeIdle(func(l *login) bool { return time.Since(l.lastUse) >= loginIdleTime })
		case <-ctx.Done():
			return
		}
	}
}

// recheckUntil has the kept logins checked again at each recheckInterval, until ctx ends.
func (ls *logins) recheckUntil(ctx context.Context) {
	for {
		due, release := ls.host.Clock.After(recheckInterval)
		select {
		case <-due:
		case <-ctx.Done():
			release()
			return
		}
		for _, id := range ls.connectionIDs() {
			if conn := ls.host.Broker().Sessions().Conn(id); conn != nil {
				conn.Recheck()
			}
		}
	}
}

func (ls *logins) connectionIDs() (ids []uint64) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	for _, l := range ls.kept {
		ids = append(ids, l.client.id)
	}
	return ids
}
