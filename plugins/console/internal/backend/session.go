package backend

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/console/internal/backend/userconn"
)

// These bound the memory of one session. Further requests wait, and further transfers are refused.
const (
	maxRequests  = 4
	maxTransfers = 4 // live subscriptions and downloads
)

// semaphore bounds the holders of a resource.
type semaphore chan struct{}

func (s semaphore) acquire(ctx context.Context) error {
	select {
	case s <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (s semaphore) tryAcquire() bool {
	select {
	case s <- struct{}{}:
		return true
	default:
		return false
	}
}

func (s semaphore) release() { <-s }

// session is one login. It ends when its connection closes.
type session struct {
	id, csrf         string
	conn             *userconn.Conn
	identity         Identity
	address          netip.Addr
	expires          time.Time
	idleTimeout      time.Duration
	slots, transfers semaphore
	roster           roster
	keyCounts        sync.Map // a stream's name to its keyCount

	lastUsed time.Time // guarded by sessionTable.mu
}

// beginTransfer reserves one of the session's transfers. The caller releases it.
func (s *session) beginTransfer() error {
	if s.transfers.tryAcquire() {
		return nil
	}
	return failure(http.StatusTooManyRequests,
		"the session already has %d live subscriptions and downloads; stop one first", maxTransfers)
}

// sessionTable owns the sessions. It is safe for concurrent use.
type sessionTable struct {
	clock    clock.Clock
	traffic  *Traffic
	expiries sync.WaitGroup

	mu     sync.Mutex
	byID   map[string]*session // guarded by mu
	closed bool                // guarded by mu
}

func newSessionTable(clock clock.Clock, traffic *Traffic) *sessionTable {
	return &sessionTable{clock: clock, traffic: traffic, byID: make(map[string]*session)}
}

// add starts a session on a connection. After an error, the caller closes that.
func (t *sessionTable) add(conn *userconn.Conn, id Identity, address netip.Addr, settings Settings) (*session, error) {
	now := t.clock.Now()
	s := &session{
		id: rand.Text(), csrf: rand.Text(), conn: conn, identity: id, address: address,
		expires: now.Add(settings.SessionLifetime), idleTimeout: settings.IdleTimeout, lastUsed: now,
		slots: make(semaphore, maxRequests), transfers: make(semaphore, maxTransfers),
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return nil, errNotAccepting
	}
	if len(t.byID) >= settings.MaxSessions {
		victim := t.victimLocked(id)
		if victim == nil {
			return nil, failure(http.StatusServiceUnavailable, "the console has reached max_sessions")
		}
		t.endLocked(victim)
	}
	t.byID[s.id] = s
	closed := t.traffic.follow(conn)
	t.expiries.Go(func() {
		defer closed()
		t.expire(s)
	})
	return s, nil
}

// victimLocked chooses the session that makes room for a new one, or returns nil. Of those that may go, it is the least
// recently used of the user with the most, in the account with the most. So neither a user nor an account can lock the
// others out, and no number of accounts can lock out the operator.
func (t *sessionTable) victimLocked(newcomer Identity) (victim *session) {
	ofUser, ofAccount := map[Identity]int{newcomer: 1}, map[string]int{newcomer.Account: 1}
	for _, s := range t.byID {
		ofUser[s.identity]++
		ofAccount[s.identity.Account]++
	}
	mayGo := func(id Identity) bool {
		excess := ofAccount[id.Account] - ofAccount[newcomer.Account]
		isSpare := ofUser[id] > 1 && excess >= 0
		yields := !id.System && (excess > 0 || newcomer.System && ofUser[newcomer] == 1)
		return isSpare || yields
	}
	goesBefore := func(a, b *session) bool {
		return cmp.Or(
			cmp.Compare(ofAccount[b.identity.Account], ofAccount[a.identity.Account]),
			cmp.Compare(ofUser[b.identity], ofUser[a.identity]),
			a.lastUsed.Compare(b.lastUsed),
		) < 0
	}
	for _, s := range t.byID {
		if mayGo(s.identity) && (victim == nil || goesBefore(s, victim)) {
			victim = s
		}
	}
	return victim
}

// expire ends a session when its time is over or its connection closes.
func (t *sessionTable) expire(s *session) {
	for left := t.timeLeft(s); left > 0 && wait.SleepOn(s.conn.Context(), t.clock, left); {
		left = t.timeLeft(s)
	}
	t.end(s)
}

func (t *sessionTable) timeLeft(s *session) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.clock.Now()
	return min(s.expires.Sub(now), s.lastUsed.Add(s.idleTimeout).Sub(now))
}

// use returns a session and restarts its idle time, or returns nil. A session works only from the address of its
// login, because that is what the authenticator has checked.
func (t *sessionTable) use(id string, from netip.Addr) *session {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.byID[id]
	if s == nil || !sameMachine(s.address, from) || s.conn.Context().Err() != nil {
		return nil
	}
	s.lastUsed = t.clock.Now()
	return s
}

func (t *sessionTable) end(s *session) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.endLocked(s)
}

func (t *sessionTable) endLocked(s *session) {
	delete(t.byID, s.id)
	s.conn.Close()
}

func (t *sessionTable) close() {
	t.mu.Lock()
	t.closed = true
	for _, s := range t.byID {
		t.endLocked(s)
	}
	t.mu.Unlock()
	t.expiries.Wait()
}

// cookieName differs by port, which cookies ignore, so that the servers of one machine keep their sessions apart.
func cookieName(r *http.Request) string {
	sum := sha256.Sum256([]byte(r.Host))
	return fmt.Sprintf("trellis_console_%x", sum[:4])
}

// sessionCookie has no path. It thus gets that of the console's API as the browser sees it, also behind a proxy. So it
// must be set by a path directly below "api".
func sessionCookie(r *http.Request, value string) *http.Cookie {
	origin := r.Header.Get("Origin")
	return &http.Cookie{
		Name: cookieName(r), Value: value, HttpOnly: true, SameSite: http.SameSiteStrictMode,
		Secure: r.TLS != nil || strings.HasPrefix(origin, "https://"),
	}
}

// sessionOf returns the session of a request, or nil.
func (b *Backend) sessionOf(r *http.Request) *session {
	if checkTransport(r, b.host.Settings()) != nil {
		return nil
	}
	for _, cookie := range r.CookiesNamed(cookieName(r)) {
		if s := b.sessions.use(cookie.Value, remoteOf(r).Addr()); s != nil {
			return s
		}
	}
	return nil
}

// sessionDocument tells the page whether it can log in, and who has.
type sessionDocument struct {
	Login bool `json:"login"`
	// Standalone is set on a port without monitoring endpoints.
	Standalone bool `json:"standalone,omitempty"`
	// Refusal says why no login can succeed, so that the page asks for no credentials.
	Refusal   string    `json:"refusal,omitempty"`
	Identity  *Identity `json:"identity,omitempty"`
	Server    string    `json:"server,omitempty"`
	Domain    string    `json:"domain,omitempty"`
	CSRFToken string    `json:"csrf_token,omitempty"`
	Expires   time.Time `json:"expires,omitzero"`
}

func (s *session) document(r *http.Request) sessionDocument {
	return sessionDocument{
		Login: true, Identity: &s.identity, Domain: s.conn.Domain(), CSRFToken: s.csrf, Expires: s.expires.UTC(),
		Standalone: isStandalone(r), Server: s.conn.NATS().ConnectedServerName(),
	}
}

func (b *Backend) describeSession(w http.ResponseWriter, r *http.Request) error {
	document := sessionDocument{Login: true, Standalone: isStandalone(r)}
	if s := b.sessionOf(r); s != nil {
		document = s.document(r)
	} else if err := checkLoginPossible(r, b.host.Settings()); err != nil {
		document.Refusal = err.Error()
	}
	respond(w, http.StatusOK, document)
	return nil
}

func (b *Backend) logout(w http.ResponseWriter, r *request) error {
	b.sessions.end(r.session)
	cookie := sessionCookie(r.http, "")
	cookie.MaxAge = -1
	http.SetCookie(w, cookie)
	respond(w, http.StatusOK, sessionDocument{Login: true, Standalone: isStandalone(r.http)})
	return nil
}
