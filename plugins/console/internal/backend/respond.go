package backend

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/console/internal/backend/userconn"
	deploy "github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// transferTimeout bounds the time in which a browser must send a body, or take one write.
const transferTimeout = 30 * time.Second

var (
	errNoSession    = failure(http.StatusUnauthorized, "you are not logged in, or the session has ended")
	errNotAccepting = failure(http.StatusServiceUnavailable, "the server is starting or stopping")
)

// statusError is an error with its HTTP status.
type statusError struct {
	status int
	text   string
}

func (e *statusError) Error() string { return e.text }

func failure(status int, format string, args ...any) error {
	return &statusError{status, fmt.Sprintf(format, args...)}
}

func invalid(format string, args ...any) error {
	return failure(http.StatusBadRequest, format, args...)
}

func statusOf(err error) int {
	var own *statusError
	var jetStream *api.Error
	var deployment *deploy.Error
	switch {
	case errors.As(err, &own):
		return own.status
	case errors.Is(err, userconn.ErrClosed), errors.Is(err, nats.ErrConnectionClosed):
		return http.StatusUnauthorized
	case errors.As(err, new(*userconn.Refusal)), errors.Is(err, nats.ErrPermissionViolation),
		errors.As(err, &deployment) && deployment.Code == deploy.Forbidden:
		return http.StatusForbidden
	case errors.As(err, &jetStream) && jetStream.Status == http.StatusNotFound,
		deployment != nil && deployment.Code == deploy.NotFound:
		return http.StatusNotFound
	case jetStream != nil && jetStream.Status == http.StatusBadRequest:
		return http.StatusBadRequest
	case errors.Is(err, nats.ErrMaxPayload):
		return http.StatusRequestEntityTooLarge
	case errors.Is(err, userconn.ErrTimeout):
		return http.StatusGatewayTimeout
	}
	return http.StatusBadGateway
}

// handler serves a request. It returns an error only if it has written nothing.
type handler func(http.ResponseWriter, *http.Request) error

func (h handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if err := h(w, r); err != nil {
		respondError(w, err)
	}
}

// protect keeps a response out of caches and other sites, and stops a browser from running it.
func protect(h http.Header) {
	h.Set("Cache-Control", "no-store")
	h.Set("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'; sandbox allow-downloads")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("X-Content-Type-Options", "nosniff")
}

// timedWriter fails a write that the browser does not take within transferTimeout.
type timedWriter struct{ w http.ResponseWriter }

func (t timedWriter) Write(p []byte) (int, error) {
	control := http.NewResponseController(t.w)
	_ = control.SetWriteDeadline(time.Now().Add(transferTimeout)) // it fails only with the connection
	n, err := t.w.Write(p)
	if err == nil {
		err = control.Flush()
	}
	if err == nil {
		_ = control.SetWriteDeadline(time.Time{})
	}
	return n, err
}

func respond(w http.ResponseWriter, status int, document any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(timedWriter{w}).Encode(document) // the browser may be gone
}

type errorDocument struct {
	Error string `json:"error"`
}

func respondError(w http.ResponseWriter, err error) {
	respond(w, statusOf(err), errorDocument{err.Error()})
}

// readJSON decodes a body of at most limit bytes. Its type is one that no form of another site can send.
func readJSON(w http.ResponseWriter, r *http.Request, limit int64, into any) error {
	if kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")); kind != "application/json" {
		return failure(http.StatusUnsupportedMediaType, "the body must have the type application/json")
	}
	control := http.NewResponseController(w)
	_ = control.SetReadDeadline(time.Now().Add(transferTimeout)) // it fails only with the connection
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, limit))
	if errors.As(err, new(*http.MaxBytesError)) {
		return failure(http.StatusRequestEntityTooLarge, "the request is larger than %d bytes", limit)
	}
	if err == nil {
		_ = control.SetReadDeadline(time.Time{})
		err = api.Decode(body, true, into)
	}
	if err != nil {
		return invalid("cannot read the request: %.200v", err)
	}
	return nil
}
