package httpapi

import (
	"cmp"
	"mime"
	"net/http"
	"strings"

	"github.com/nats-io/nats.go"
)

const (
	// headerPrefix marks the HTTP headers that are headers of a message.
	headerPrefix = "Nats-Header-"
	octetStream  = "application/octet-stream"
)

// spellings has the headers of the NATS protocols that HTTP's canonical form would change.
var spellings = map[string]string{
	"Nats-Ttl": "Nats-TTL", "Nats-Schedule-Ttl": "Nats-Schedule-TTL", "Kv-Operation": "KV-Operation",
	"Traceparent": "traceparent", "Tracestate": "tracestate",
}

// readMessage returns the message that a request describes.
func (c *call) readMessage(to *client, name string) (*nats.Msg, error) {
	if err := c.checkLiteral(name); err != nil {
		return nil, err
	}
	m, err := c.readContent(to)
	if err != nil {
		return nil, err
	}
	m.Subject = name
	types := c.r.Header["Content-Type"]
	if types != nil && m.Header["Content-Type"] == nil {
		m.Header["Content-Type"] = types
	}
	return m, nil
}

// readContent returns a message with the request's body, and the headers that are marked or listed for it.
func (c *call) readContent(to *client) (*nats.Msg, error) {
	header, err := c.settings.messageHeader(c.r.Header)
	if err != nil {
		return nil, err
	}
	if err := c.checkContent(header); err != nil {
		return nil, err
	}
	body, err := c.readBody(to)
	if err != nil {
		return nil, err
	}
	if late, err := c.settings.messageHeader(c.r.Trailer); err != nil || len(late) > 0 {
		return nil, failure(http.StatusBadRequest, "the headers of a message cannot be sent as trailers")
	}
	return &nats.Msg{Header: header, Data: body}, nil
}

// messageHeader returns the headers that have the prefix, and those that pass_headers lists. The former take
// precedence.
func (s *settings) messageHeader(from http.Header) (nats.Header, error) {
	to := make(nats.Header)
	for key, values := range from {
		name, prefixed := strings.CutPrefix(key, headerPrefix)
		if prefixed && name == "" {
			return nil, failure(http.StatusBadRequest, "the header %s lacks a name after that prefix", key)
		}
		if prefixed {
			to[cmp.Or(spellings[name], name)] = values
			continue
		}
		if passed := s.passedName(key); passed != "" && to[passed] == nil {
			to[passed] = values
		}
	}
	return to, nil
}

// respondWithMessage sends the payload of a message as the body, and its headers with the prefix. request is the reply
// subject that was asked for.
func (c *call) respondWithMessage(m *nats.Msg, request string) {
	for name, values := range m.Header {
		c.expose(headerPrefix+name, values...)
	}
	if m.Subject != request {
		c.expose("Nats-Subject", m.Subject)
	}
	if m.Reply != "" {
		c.expose("Nats-Reply", m.Reply)
	}
	contentType := inertType(m.Header.Get("Content-Type"))
	if contentCoding(m.Header) != "" {
		contentType = octetStream
	}
	c.respond(http.StatusOK, contentType, m.Data)
}

// expose sets a header of the response, and lets a page of a listed origin read it.
func (c *call) expose(name string, values ...string) {
	if !isToken(name) { // HTTP cannot carry it
		return
	}
	h := c.w.Header()
	h[name] = values
	if exposed := h.Get("Access-Control-Expose-Headers"); exposed != "" {
		h.Set("Access-Control-Expose-Headers", exposed+", "+name)
	}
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
