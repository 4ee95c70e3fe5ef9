package backend

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/snippet"
)

// Host is all that the backend can ask of the server.
type Host interface {
	// Connect returns a client connection that has not logged in, and appears to come from an address.
	Connect(remote netip.AddrPort) (net.Conn, error)
	// Identify returns who has logged in on a connection, or false if it is closed.
	Identify(clientID uint64) (Identity, bool)
	// LacksRight reports whether a connection's user has rights to streams or buckets, and may not use an operation of
	// the JetStream API.
	LacksRight(clientID uint64, domain, operation string) bool
	// HasSystemAccount reports whether the server has a system account, without which it cannot trace messages.
	HasSystemAccount() bool
	// PermitTrace lets a connection trace changes to a destination until revoke is called, also if its user may not
	// publish there, or the server has no system account.
	PermitTrace(clientID uint64, destination string) (revoke func())
	// HasSystemLeafNodes reports whether a leaf node connection carries the system account.
	HasSystemLeafNodes() bool
	// Budget returns the budget of an account.
	Budget(account string) *budget.Account
	// MayTransform reports whether a stored message may reach a client of an account in another form.
	MayTransform(account, subject string) bool
	// Settings returns the current settings.
	Settings() Settings
	// Audit logs and publishes an event.
	Audit(*Event)
}

// Identity is the user of a session. It only decides which views the page offers, and what audit events say.
type Identity struct {
	User string `json:"user"`
	// UserName and AccountName are the display names in JWTs.
	UserName    string `json:"user_name,omitempty"`
	Account     string `json:"account"`
	AccountName string `json:"account_name,omitempty"`
	System      bool   `json:"system"`
	// Tenant is set if the account may deploy transforms of its own.
	Tenant bool `json:"tenant"`
}

// Settings are the options that a reload can change.
type Settings struct {
	AllowPlainHTTP bool
	// ClientCertRequired is set if clients need a certificate, which the console cannot present.
	ClientCertRequired, AllowWithoutClientCert bool
	SessionLifetime, IdleTimeout               time.Duration
	MaxSessions                                int
}

// Backend is an HTTP handler for the paths below the console's "api".
type Backend struct {
	host     Host
	clock    clock.Clock
	mux      *http.ServeMux
	sessions *sessionTable
	logins   *logins
	resent   resentLetters
}

// New returns a backend without sessions. It adds their traffic to a count.
func New(host Host, clock clock.Clock, traffic *Traffic) *Backend {
	b := &Backend{host: host, clock: clock, mux: http.NewServeMux(), sessions: newSessionTable(clock, traffic)}
	b.logins = newLogins(b)
	b.mux.Handle("GET /session", handler(b.describeSession))
	b.mux.Handle("POST /login", handler(b.logins.begin))
	b.mux.Handle("POST /login-signature", handler(b.logins.complete))
	b.mux.Handle("POST /logout", b.inSession(b.logout))
	for path, read := range documents() {
		b.mux.Handle("GET "+path, b.inSession(document(read)))
	}
	b.mux.Handle("GET /follow", b.inSession(follow))
	b.mux.Handle("GET /download/message", b.inSession(downloadMessage))
	b.mux.Handle("GET /download/object", b.inSession(downloadObject))
	for name, perform := range actions() {
		b.mux.Handle("POST /actions/"+name, b.inSession(b.audited(name, perform.withOutcome)))
	}
	b.mux.Handle("POST /actions/trace", b.inSession(b.audited("trace", trace)))
	return b
}

// documents returns the readers of JSON documents, by path.
func documents() map[string]func(*request) (any, error) {
	return map[string]func(*request) (any, error){
		"/cluster/servers":     listServers,
		"/cluster/health":      describeHealth,
		"/cluster/server":      describeServer,
		"/cluster/stream":      describeAnyStream,
		"/cluster/consumers":   consumerList.read,
		"/cluster/streamz":     streamList.read,
		"/cluster/each":        readFromEach,
		"/cluster/findings":    listFindings,
		"/cluster/transfers":   listAnyTransfers,
		"/cluster/connection":  describeConnection,
		"/cluster/streams":     listAllStreams,
		"/cluster/connections": listConnections,
		"/transforms":          listTransforms,
		"/transform":           describeTransform,
		"/quarantine":          listQuarantine,
		"/streams":             listStreams,
		"/stream":              describeStream,
		"/transfers":           listTransfers,
		"/messages":            listMessages,
		"/message":             describeMessage,
		"/consumers":           listConsumers,
		"/consumer":            describeConsumer,
		"/unacked":             listUnacked,
		"/dead-letters":        listDeadLetters,
		"/keys":                listKeys,
		"/object":              describeObject,
		"/objects":             listObjects,
		"/mqtt/sessions":       listMQTTSessions,
		"/mqtt/retained":       listRetained,
	}
}

// ServeHTTP implements [http.Handler].
func (b *Backend) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	protect(w.Header())
	if err := checkOrigin(r); err != nil {
		respondError(w, err)
		return
	}
	b.mux.ServeHTTP(w, r)
}

// standaloneKey marks the context of a request on a port without monitoring endpoints.
type standaloneKey struct{}

// ServeStandalone is ServeHTTP on a port without monitoring endpoints. It tells the page not to ask for them.
func (b *Backend) ServeStandalone(w http.ResponseWriter, r *http.Request) {
	b.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), standaloneKey{}, true)))
}

func isStandalone(r *http.Request) bool { return r.Context().Value(standaloneKey{}) != nil }

// ServeDisabled responds in place of a backend while logins are off.
func ServeDisabled(w http.ResponseWriter, r *http.Request) {
	protect(w.Header())
	if r.URL.Path == "/session" {
		respond(w, http.StatusOK, sessionDocument{})
		return
	}
	respondError(w, failure(http.StatusNotFound, "logins are off; turn them on with %s in the console block",
		snippet.TOML.Format(snippet.Set("login", true))))
}

// ServeUnavailable responds in place of a backend while the server starts or stops.
func ServeUnavailable(w http.ResponseWriter) {
	protect(w.Header())
	respondError(w, errNotAccepting)
}

// Close ends all sessions, and refuses later logins.
func (b *Backend) Close() { b.sessions.close() }

// request is a request within a session. Its context ends with either of them.
type request struct {
	context.Context
	*session
	params
	http   *http.Request
	host   Host
	resent *resentLetters
}

// inSession returns a handler that requires a session, and its CSRF token for anything but reading.
func (b *Backend) inSession(serve func(http.ResponseWriter, *request) error) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		s := b.sessionOf(r)
		if s == nil {
			return errNoSession
		}
		if r.Method == http.MethodPost && !equalSecrets(r.Header.Get(csrfHeader), s.csrf) {
			return failure(http.StatusForbidden, "the request lacks the session's CSRF token; reload the page")
		}
		ctx, cancel := context.WithCancelCause(r.Context())
		defer cancel(nil)
		defer context.AfterFunc(s.conn.Context(), func() { cancel(errNoSession) })()
		query := params{values: r.URL.Query()}
		return serve(w, &request{Context: ctx, session: s, params: query, http: r, host: b.host, resent: &b.resent})
	}
}

// document returns a handler that responds with JSON. It holds one of the session's slots until the browser has it.
func document(read func(*request) (any, error)) func(http.ResponseWriter, *request) error {
	return func(w http.ResponseWriter, r *request) error {
		if err := r.slots.acquire(r); err != nil {
			return err
		}
		defer r.slots.release()
		result, err := read(r)
		if err == nil {
			respond(w, http.StatusOK, result)
		}
		return err
	}
}
