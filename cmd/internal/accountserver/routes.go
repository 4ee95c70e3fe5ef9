package accountserver

import (
	_ "embed"
	"errors"
	"fmt"
	"io"
	stdlog "log"
	"net/http"
	"strconv"
	"strings"
	"time"
)

//go:embed help.txt
var help string

const (
	plainText = "text/plain; charset=utf-8"
	tokenType = "application/jwt"
)

// httpError is an error with an HTTP status.
type httpError struct {
	status int
	text   string // for the client
	err    error  // for the log; may be nil
}

func (r *httpError) Error() string {
	if r.err == nil {
		return r.text
	}
	return fmt.Sprintf("%s: %v", r.text, r.err)
}

func (r *httpError) Unwrap() error { return r.err }

// routes returns the HTTP handler (accounts, routes of the account server).
func (s *Server) routes() http.Handler {
	mux := http.NewServeMux()
	page := func(pattern string, serve func(http.ResponseWriter, *http.Request) error) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			if err := serve(w, r); err != nil {
				s.writeError(w, r, err)
			}
		})
	}
	page("GET /{$}", s.help)
	page("GET /healthz", s.healthz)
	page("GET /jwt/v1/help", s.help)
	page("GET /jwt/v1/accounts", s.alive)
	page("GET /jwt/v1/accounts/{$}", s.alive)
	page("GET /jwt/v1/accounts/{key}", s.account)
	page("GET /jwt/v1/activations/{hash}", s.activation)
	page("GET /jwt/v1/pack", s.pack)
	if s.operator.Load() != nil {
		page("GET /jwt/v1/operator", s.operatorJWT)
	}
	page("POST /jwt/v1/accounts/{key}", s.postAccount)
	page("POST /jwt/v1/activations", s.postActivation)
	page("POST /jwt/v1/activations/{$}", s.postActivation)
	return s.withCORS(mux)
}

// withCORS adds CORS headers, responds to preflight requests and traces every request.
func (s *Server) withCORS(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.log.Tracef("%s: %s %s", r.RemoteAddr, r.Method, r.URL)
		w.Header().Set("Access-Control-Allow-Origin", "*")
		if r.Method == http.MethodOptions && r.Header.Get("Access-Control-Request-Method") != "" {
			w.Header().Set("Access-Control-Allow-Methods", "GET, POST")
			if asked := r.Header.Get("Access-Control-Request-Headers"); asked != "" {
				w.Header().Set("Access-Control-Allow-Headers", asked)
			}
			w.WriteHeader(http.StatusNoContent)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// writeError logs an error and sends it to the client.
func (s *Server) writeError(w http.ResponseWriter, r *http.Request, err error) {
	var why *httpError
	if !errors.As(err, &why) {
		why = &httpError{http.StatusInternalServerError, http.StatusText(http.StatusInternalServerError), err}
	}
	if why.status >= http.StatusInternalServerError {
		s.log.Errorf("%s %s: %v", r.Method, r.URL.Path, why)
	} else {
		s.log.Debugf("%s %s: %v", r.Method, r.URL.Path, why)
	}
	http.Error(w, why.text, why.status)
}

func (s *Server) help(w http.ResponseWriter, _ *http.Request) error {
	return reply(w, plainText, help)
}

func (s *Server) healthz(w http.ResponseWriter, _ *http.Request) error {
	return reply(w, "application/json", `{"status":"ok"}`)
}

// alive responds to the probe that brokers send at startup.
func (s *Server) alive(w http.ResponseWriter, _ *http.Request) error {
	h := w.Header()
	h.Set("Cache-Control", "no-cache, no-store, must-revalidate")
	h.Set("Pragma", "no-cache")
	h.Set("Expires", "0")
	return nil
}

func (s *Server) operatorJWT(w http.ResponseWriter, _ *http.Request) error {
	return reply(w, tokenType, s.operator.Load().text)
}

// pack serves the JWTs of all accounts, one per line.
func (s *Server) pack(w http.ResponseWriter, r *http.Request) error {
	limit := int(s.options.Replication.MaxPack)
	if text := r.URL.Query().Get("max"); text != "" {
		n, err := strconv.Atoi(text)
		switch {
		case err != nil || n < 0:
			return &httpError{http.StatusBadRequest, fmt.Sprintf("bad max parameter %q", text), nil}
		case n > limit:
			return &httpError{
				http.StatusBadRequest,
				fmt.Sprintf("bad max parameter %q, no more than %d are allowed", text, limit),
				nil,
			}
		}
		limit = n
	}
	all := s.store.list()
	lines := make([]string, 0, min(limit, len(all)))
	for _, d := range all[:min(limit, len(all))] {
		lines = append(lines, packLine(d))
	}
	return reply(w, plainText, strings.Join(lines, "\n"))
}

// packLine formats a JWT as a line of a pack.
func packLine(d *document) string { return d.key + "|" + d.text }

// reply writes a response. It ignores write errors, which mean that the client has disconnected.
func reply(w http.ResponseWriter, contentType, text string) error {
	w.Header().Set("Content-Type", contentType)
	_, _ = io.WriteString(w, text)
	return nil
}

// httpErrorLog returns the logger for net/http, which reports errors of connections.
func (s *Server) httpErrorLog() *stdlog.Logger { return stdlog.New(httpErrorLog{s}, "", 0) }

type httpErrorLog struct{ *Server }

func (f httpErrorLog) Write(line []byte) (int, error) {
	f.log.Debugf("%s", strings.TrimSpace(string(line)))
	return len(line), nil
}

// queryFlag reports whether a query parameter is "true".
func queryFlag(r *http.Request, name string) bool {
	return strings.EqualFold(r.URL.Query().Get(name), "true")
}

const (
	// staleAge is how long caches may serve a stale response.
	staleAge = time.Hour
	// defaultMaxAge is how long caches keep a JWT that never expires.
	defaultMaxAge = 5 * time.Minute
)

// serveCacheable serves a JWT with cache headers, or status 304 if the ETag matches.
func serveCacheable(w http.ResponseWriter, r *http.Request, id, text string, expires time.Time) error {
	tag := `"` + id + `"`
	if strings.Contains(r.Header.Get("If-None-Match"), tag) {
		w.WriteHeader(http.StatusNotModified)
		return nil
	}
	age := defaultMaxAge
	if !expires.IsZero() {
		age = max(time.Until(expires), 0)
	}
	w.Header().Set("Etag", tag)
	w.Header().Set("Cache-Control", fmt.Sprintf("max-age=%d, stale-while-revalidate=%d, stale-if-error=%[2]d",
		int(age.Seconds()), int(staleAge.Seconds())))
	return reply(w, tokenType, text)
}
