package certstest

import (
	"encoding/base64"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/crypto/ocsp"
)

// Responder is an OCSP responder for one authority. By default it reports every certificate as good for an hour. It is
// safe for concurrent use.
type Responder struct {
	// URL is the responder's address.
	URL string

	authority *Authority

	mu       sync.Mutex
	statuses map[string]int // by serial number
	validity time.Duration
	now      func() time.Time
	failure  int
	asked    int
	changed  chan struct{} // closed and replaced whenever asked grows
}

// NewResponder starts a responder on a free port of 127.0.0.1; it ends with the
// test.
func NewResponder(tb testing.TB, a *Authority) *Responder {
	tb.Helper()
	r := &Responder{
		authority: a, statuses: make(map[string]int), validity: time.Hour, now: time.Now, changed: make(chan struct{}),
	}
	server := httptest.NewServer(r)
	tb.Cleanup(server.Close)
	r.URL = server.URL
	return r
}

// Set sets the status of a certificate: ocsp.Good, ocsp.Revoked or ocsp.Unknown.
func (r *Responder) Set(p *Pair, status int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.statuses[p.Certificate.Leaf.SerialNumber.String()] = status
}

// Valid sets the lifetime of responses; 0 omits NextUpdate.
func (r *Responder) Valid(d time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.validity = d
}

// Clock sets the responder's clock.
func (r *Responder) Clock(now func() time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.now = now
}

// Fail makes every request fail with an HTTP status, until it is called with 0.
func (r *Responder) Fail(code int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failure = code
}

// Asked returns the number of requests so far, and a channel that the next one closes.
func (r *Responder) Asked() (int, <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.asked, r.changed
}

// ServeHTTP implements http.Handler.
func (r *Responder) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	r.mu.Lock()
	defer r.mu.Unlock()
	defer func() {
		r.asked++
		close(r.changed)
		r.changed = make(chan struct{})
	}()
	if r.failure != 0 {
		http.Error(w, "told to fail", r.failure)
		return
	}
	question, err := readRequest(request)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	now := r.now().Truncate(time.Second)
	template := ocsp.Response{
		Status:       r.statuses[question.SerialNumber.String()],
		SerialNumber: question.SerialNumber,
		ThisUpdate:   now,
		ProducedAt:   now,
		IssuerHash:   question.HashAlgorithm,
	}
	if r.validity > 0 {
		template.NextUpdate = now.Add(r.validity)
	}
	if template.Status == ocsp.Revoked {
		template.RevokedAt = now
	}
	answer, err := ocsp.CreateResponse(r.authority.Certificate, r.authority.Certificate, template, r.authority.key)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/ocsp-response")
	// A write error means that the client has disconnected.
	_, _ = w.Write(answer)
}

// readRequest reads a request from the body, or from the path in base64 (RFC 6960, appendix A).
func readRequest(request *http.Request) (*ocsp.Request, error) {
	if request.Method == http.MethodPost {
		raw, err := io.ReadAll(request.Body)
		if err != nil {
			return nil, err
		}
		return ocsp.ParseRequest(raw)
	}
	text, err := url.PathUnescape(strings.TrimPrefix(request.URL.EscapedPath(), "/"))
	if err != nil {
		return nil, err
	}
	raw, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return nil, err
	}
	return ocsp.ParseRequest(raw)
}
