package httpapi

import (
	"errors"
	"io"
	"mime"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
)

const (
	// headerPrefix marks the HTTP headers that are headers of a message.
	headerPrefix = "Nats-Header-"
	// minTransferRate is the slowest rate of a body, in bytes per second.
	minTransferRate = 32 << 10
	octetStream     = "application/octet-stream"
)

// spellings has the headers of the NATS protocols that HTTP's canonical form would change.
var spellings = map[string]string{
	"Nats-Ttl": "Nats-TTL", "Nats-Schedule-Ttl": "Nats-Schedule-TTL", "Kv-Operation": "KV-Operation",
	"Traceparent": "traceparent", "Tracestate": "tracestate",
}

func transferTime(size int) time.Duration { return time.Duration(size) * time.Second / minTransferRate }

// readMessage returns the message that a request describes.
func (c *call) readMessage(to *client, name string) (*nats.Msg, error) {
	if err := c.checkLiteral(name); err != nil {
		return nil, err
	}
	body, err := c.readBody(to)
	return &nats.Msg{Subject: name, Header: messageHeader(c.r.Header), Data: body}, err
}

func messageHeader(from http.Header) nats.Header {
	to := make(nats.Header)
	if types := from["Content-Type"]; types != nil {
		to["Content-Type"] = types
	}
	for key, values := range from {
		name, prefixed := strings.CutPrefix(key, headerPrefix)
		if !prefixed || name == "" {
			continue
		}
		if spelling := spellings[name]; spelling != "" {
			name = spelling
		}
		to[name] = values
	}
	return to
}

// readBody reads at most the user's max_payload. Its memory grows with the bytes that have arrived.
func (c *call) readBody(to *client) ([]byte, error) {
	limit := to.nc.MaxPayload()
	if c.r.ContentLength > limit {
		c.w.Header().Set("Connection", "close") // rather than read the body to skip it
		return nil, to.tooLarge()
	}
	if c.r.Body == http.NoBody {
		return nil, nil
	}
	paced := &pacedReader{body: c.r.Body, connection: http.NewResponseController(c.w), start: time.Now()}
	body, err := io.ReadAll(io.LimitReader(paced, limit+1))
	if err == nil && int64(len(body)) <= limit {
		return body, nil
	}
	c.w.Header().Set("Connection", "close")
	switch {
	case err == nil:
		return nil, to.tooLarge()
	case errors.Is(err, os.ErrDeadlineExceeded):
		return nil, failure(http.StatusRequestTimeout, "the body has arrived at less than %d bytes a second",
			minTransferRate)
	}
	return nil, failure(http.StatusBadRequest, "the body is incomplete: %v", err)
}

// pacedReader fails when a body pauses for readTimeout, or falls that far behind minTransferRate.
type pacedReader struct {
	body       io.Reader
	connection *http.ResponseController
	start      time.Time
	size       int
}

func (r *pacedReader) Read(p []byte) (int, error) {
	earned := min(transferTime(r.size), time.Since(r.start))
	if err := r.connection.SetReadDeadline(r.start.Add(earned + readTimeout)); err != nil {
		return 0, err
	}
	n, err := r.body.Read(p)
	r.size += n
	return n, err
}

// respondWithMessage sends the payload of a message as the body, and its headers with the prefix.
func (c *call) respondWithMessage(m *nats.Msg) {
	h := c.w.Header()
	for name, values := range m.Header {
		h[headerPrefix+name] = values // net/http leaves out an invalid name
		if exposed := h.Get("Access-Control-Expose-Headers"); exposed != "" && isToken(name) {
			h.Set("Access-Control-Expose-Headers", exposed+", "+headerPrefix+name)
		}
	}
	c.respond(http.StatusOK, inertType(m.Header.Get("Content-Type")), m.Data)
}

func isToken(name string) bool {
	return mime.FormatMediaType(name, nil) != "" && !strings.Contains(name, "/")
}

// inertType returns a content type if browsers only display it, and the type of raw bytes otherwise.
func inertType(declared string) string {
	kind, parameters, err := mime.ParseMediaType(declared)
	isJSON := kind == "application/json" || strings.HasPrefix(kind, "application/") && strings.HasSuffix(kind, "+json")
	if err != nil || (!isJSON && kind != "text/plain") {
		return octetStream
	}
	return mime.FormatMediaType(kind, parameters)
}
