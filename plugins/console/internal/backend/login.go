package backend

import (
	"crypto/rand"
	"errors"
	"io"
	"math"
	"net/http"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/console/internal/backend/userconn"
)

const (
	maxLoginSize = 64 << 10
	// signatureTimeout bounds the wait for a signature. The server's own authentication timeout is usually shorter.
	signatureTimeout = 20 * time.Second
	// maxLogins bounds the logins in progress.
	maxLogins = 64
	// authUnavailable is the server's error during an outage of an authenticator.
	authUnavailable = "Authentication Unavailable"
)

var errNoSignature = errors.New("the browser did not sign the nonce in time")

// loginRequest has the credentials. A user with a key sends the JWT or the public key, and never the seed.
type loginRequest struct {
	User        string `json:"user"`
	Password    string `json:"password"`
	Token       string `json:"token"`
	JWT         string `json:"jwt"`
	NKey        string `json:"nkey"`
	InboxPrefix string `json:"inbox_prefix"`
	Domain      string `json:"domain"`
}

// challenge asks the browser for a signature of the nonce.
type challenge struct {
	Attempt string `json:"attempt"`
	Nonce   string `json:"nonce"`
}

// attempt is a login in progress.
type attempt struct {
	id        string
	remote    netip.AddrPort
	nonce     chan string // each of these has room for its one value
	signature chan []byte
	done      chan struct{} // closed once session or err is set
	session   *session
	err       error
}

// logins runs the logins, and slows down guessing.
type logins struct {
	*Backend
	// A login counts in both allowances while it runs, and afterwards in the one for its failure, if any.
	rejected  *allowance
	undecided *allowance
	running   semaphore

	mu         sync.Mutex
	challenged map[string]*attempt // guarded by mu
}

func newLogins(b *Backend) *logins {
	return &logins{
		Backend: b, running: make(semaphore, maxLogins), challenged: make(map[string]*attempt),
		rejected: newRejectedAllowance(), undecided: newUndecidedAllowance(),
	}
}

// checkLoginPossible refuses a login whatever its credentials.
func checkLoginPossible(r *http.Request, s Settings) error {
	if s.ClientCertRequired && !s.AllowWithoutClientCert {
		return failure(http.StatusForbidden, "clients of this server need a certificate, which the console cannot "+
			"present; set allow_without_client_cert to log in without one")
	}
	return checkTransport(r, s)
}

func (l *loginRequest) check(s Settings) error {
	// A user whom a certificate identifies has no password, and would be admitted by name alone.
	hasSecret := l.Password != "" || l.User == "" && (l.Token != "" || l.JWT != "" || l.NKey != "")
	if s.ClientCertRequired && !hasSecret {
		return failure(http.StatusForbidden, "this server needs a password, a token or a credentials file")
	}
	if l.Domain != "" {
		if err := checkName("domain", l.Domain); err != nil {
			return err
		}
	}
	if l.InboxPrefix != "" {
		return checkLiteral("inbox prefix", l.InboxPrefix)
	}
	return nil
}

// begin responds with the session, or with a challenge if the credentials have a key.
func (l *logins) begin(w http.ResponseWriter, r *http.Request) error {
	settings := l.host.Settings()
	if err := checkLoginPossible(r, settings); err != nil {
		return err
	}
	var body loginRequest
	if err := readJSON(w, r, maxLoginSize, &body); err != nil {
		return err
	}
	if err := body.check(settings); err != nil {
		return err
	}
	a := &attempt{
		id: rand.Text(), remote: remoteOf(r),
		nonce: make(chan string, 1), signature: make(chan []byte, 1), done: make(chan struct{}),
	}
	if err := l.admit(w, a.remote.Addr(), body.User); err != nil {
		return err
	}
	go l.run(a, &body)
	select {
	case nonce := <-a.nonce:
		respond(w, http.StatusOK, challenge{Attempt: a.id, Nonce: nonce})
		return nil
	case <-a.done:
		return l.finish(w, r, a)
	}
}

// admit counts an attempt before it runs, so that parallel guesses gain nothing. It acquires running.
func (l *logins) admit(w http.ResponseWriter, from netip.Addr, user string) error {
	now := l.clock.Now()
	if wait := l.undecided.take(from, user, now); wait > 0 {
		return retryAfter(w, wait, http.StatusServiceUnavailable, "too many logins could not be checked")
	}
	if wait := l.rejected.take(from, user, now); wait > 0 {
		l.undecided.refund(from, user)
		return retryAfter(w, wait, http.StatusTooManyRequests, "too many failed logins")
	}
	if !l.running.tryAcquire() {
		l.refund(from, user)
		return failure(http.StatusServiceUnavailable, "too many logins are in progress; try again")
	}
	return nil
}

func retryAfter(w http.ResponseWriter, wait time.Duration, status int, reason string) error {
	seconds := int(math.Ceil(wait.Seconds()))
	w.Header().Set("Retry-After", strconv.Itoa(seconds))
	return failure(status, "%s; try again in %d seconds", reason, seconds)
}

func (l *logins) refund(from netip.Addr, user string) {
	l.rejected.refund(from, user)
	l.undecided.refund(from, user)
}

func (l *logins) run(a *attempt, body *loginRequest) {
	defer close(a.done)
	defer l.running.release()
	a.session, a.err = l.connect(a, body)
}

func (l *logins) connect(a *attempt, body *loginRequest) (*session, error) {
	pipe, err := l.host.Connect(a.remote)
	if err != nil {
		l.refund(a.remote.Addr(), body.User)
		return nil, errNotAccepting
	}
	conn, err := userconn.Open(pipe, userconn.Credentials{
		User: body.User, Password: body.Password, Token: body.Token, JWT: body.JWT, NKey: body.NKey,
		InboxPrefix: body.InboxPrefix, Domain: body.Domain,
		Sign: func(nonce []byte) ([]byte, error) { return l.awaitSignature(a, nonce) },
	})
	if isRejection(err) {
		l.undecided.refund(a.remote.Addr(), body.User)
		return nil, refusedLogin(err)
	}
	if err != nil {
		l.rejected.refund(a.remote.Addr(), body.User)
		return nil, refusedLogin(err)
	}
	l.refund(a.remote.Addr(), body.User)
	s, err := l.startSession(conn, a.remote.Addr())
	if err != nil {
		conn.Close()
	}
	return s, err
}

// isRejection reports whether the server has rejected the credentials, or may have done so before it closed.
func isRejection(err error) bool { return errors.Is(err, nats.ErrAuthorization) || isClosed(err) }

func isClosed(err error) bool { return errors.Is(err, io.ErrClosedPipe) || errors.Is(err, io.EOF) }

// refusedLogin has the words that a client would get, which are the same for an unknown user and a wrong password.
func refusedLogin(err error) error {
	text := strings.TrimPrefix(err.Error(), "nats: ")
	switch {
	case isClosed(err):
		return failure(http.StatusUnauthorized, "the server closed the connection during the login; "+
			"its authorization timeout may be too short")
	case strings.EqualFold(text, authUnavailable), errors.Is(err, os.ErrDeadlineExceeded):
		return failure(http.StatusServiceUnavailable, "the server cannot check logins now: %s", text)
	}
	return failure(http.StatusUnauthorized, "the server refused the login: %s", text)
}

func (l *logins) startSession(conn *userconn.Conn, from netip.Addr) (*session, error) {
	clientID, err := conn.NATS().GetClientID()
	if err != nil {
		return nil, refusedLogin(err)
	}
	identity, open := l.host.Identify(clientID)
	if !open {
		return nil, refusedLogin(userconn.ErrClosed)
	}
	conn.SkipViews(func(operation string) bool { return l.host.LacksRight(clientID, conn.Domain(), operation) })
	return l.sessions.add(conn, identity, from, l.host.Settings())
}

func (l *logins) awaitSignature(a *attempt, nonce []byte) ([]byte, error) {
	l.mu.Lock()
	l.challenged[a.id] = a
	l.mu.Unlock()
	defer l.takeChallenged(a.id)
	a.nonce <- string(nonce)
	select {
	case signature := <-a.signature:
		return signature, nil
	case <-time.After(signatureTimeout):
		return nil, errNoSignature
	}
}

// takeChallenged removes and returns an attempt that waits for its signature, or returns nil.
func (l *logins) takeChallenged(id string) *attempt {
	l.mu.Lock()
	defer l.mu.Unlock()
	a := l.challenged[id]
	delete(l.challenged, id)
	return a
}

// complete passes a signature to its attempt, and responds with the session.
func (l *logins) complete(w http.ResponseWriter, r *http.Request) error {
	var body struct {
		Attempt   string `json:"attempt"`
		Signature []byte `json:"signature"`
	}
	if err := readJSON(w, r, maxLoginSize, &body); err != nil {
		return err
	}
	a := l.takeChallenged(body.Attempt)
	if a == nil || !sameMachine(a.remote.Addr(), remoteOf(r).Addr()) {
		return failure(http.StatusUnauthorized, "the login has timed out; try again")
	}
	a.signature <- body.Signature
	<-a.done
	return l.finish(w, r, a)
}

// finish responds with the result of an attempt. A new session replaces the browser's earlier one.
func (l *logins) finish(w http.ResponseWriter, r *http.Request, a *attempt) error {
	if a.err != nil {
		return a.err
	}
	if earlier := l.sessionOf(r); earlier != nil {
		l.sessions.end(earlier)
	}
	http.SetCookie(w, sessionCookie(r, a.session.id))
	respond(w, http.StatusOK, a.session.document(r))
	return nil
}
