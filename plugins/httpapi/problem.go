package httpapi

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/module"
)

// problem is an error in the form of RFC 9457.
type problem struct {
	Title  string `json:"title"`
	Status int    `json:"status"`
	Detail string `json:"detail"`
	// ErrCode is that of a JetStream error.
	ErrCode int `json:"err_code,omitempty"`
}

func (p *problem) Error() string { return p.Detail }

func failure(status int, format string, args ...any) *problem {
	return &problem{Title: http.StatusText(status), Status: status, Detail: fmt.Sprintf(format, args...)}
}

var (
	errTimeout      = failure(http.StatusGatewayTimeout, "no response in time; the message may have been received")
	errNoResponders = failure(http.StatusServiceUnavailable, "no responders")
)

// statusByText has the status for each error of the NATS protocol, which has no codes. The first match counts.
var statusByText = []struct {
	prefix string
	status int
}{
	{"permissions violation", http.StatusForbidden},
	{"authorization violation", http.StatusUnauthorized},
	{"authentication expired", http.StatusUnauthorized},
	{"authentication revoked", http.StatusUnauthorized},
	{"user authentication", http.StatusUnauthorized},
	{"account authentication expired", http.StatusUnauthorized},
	{"maximum payload", http.StatusRequestEntityTooLarge},
	{"maximum control line", http.StatusRequestHeaderFieldsTooLarge},
	{"headers not supported", http.StatusBadRequest},
}

// problemOf describes an error. One that is not known to be the caller's fault counts as an outage.
func problemOf(err error) *problem {
	if p, ok := errors.AsType[*problem](err); ok {
		return p
	}
	if errors.Is(err, module.ErrTLS) {
		return failure(http.StatusForbidden, "%v", err)
	}
	text := strings.TrimPrefix(err.Error(), nats.ErrPermissionViolation.Error()+": ")
	text = strings.TrimPrefix(text, "nats: ")
	if strings.HasSuffix(text, `": authorization is unavailable`) { // only a violation leaves nats.go connected
		return failure(http.StatusServiceUnavailable, "%s", strings.TrimPrefix(text, "Permissions Violation for "))
	}
	for _, known := range statusByText {
		if strings.HasPrefix(strings.ToLower(text), known.prefix) {
			return failure(known.status, "%s", text)
		}
	}
	return failure(http.StatusServiceUnavailable, "%s", text)
}

func hasStatus(err error, status int) bool { return err != nil && problemOf(err).Status == status }

func (c *call) writeProblem(err error) {
	p := problemOf(err)
	if errors.Is(err, module.ErrTLS) {
		c.w.Header().Set("Connection", "close") // its handshake is older than a reload
	}
	switch p.Status {
	case http.StatusUnauthorized:
		c.w.Header()["Www-Authenticate"] = c.challenges()
	case http.StatusServiceUnavailable:
		c.w.Header().Set("Retry-After", "1")
	}
	c.respond(p.Status, "application/problem+json", encode(p))
}

// encode returns a line of JSON.
func encode(value any) []byte {
	var line strings.Builder
	encoder := json.NewEncoder(&line)
	encoder.SetEscapeHTML(false) // subjects have ">"
	_ = encoder.Encode(value)    // the types of this package always encode
	return []byte(line.String())
}

func (c *call) respond(status int, contentType string, body []byte) {
	c.w.Header().Set("Content-Type", contentType)
	c.w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	c.extendWriteDeadline(len(body))
	c.w.WriteHeader(status)
	_, _ = c.w.Write(body) // the caller is gone, or too slow
}

// extendWriteDeadline gives the caller the server's write_deadline to read so many bytes, and more time for many.
func (c *call) extendWriteDeadline(size int) {
	deadline := time.Now().Add(c.host.Options().Limits.WriteDeadline + transferTime(size))
	_ = http.NewResponseController(c.w).SetWriteDeadline(deadline) // the next write fails too
}
