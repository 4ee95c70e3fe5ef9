package system

import (
	"bytes"
	"errors"
	"strings"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/internal/base/header"
)

// request is a request to the server.
type request struct {
	account string // the subject token that names the account or the server
	reply   string // empty if no response is expected
	header  []byte // valid while the request is handled
	body    []byte // valid while the request is handled
	// connection is the ID of the client that sent the request, or 0.
	connection uint64
}

// field returns the first value of a header, whose name may be in any case. A more lenient reader could find a forged
// Nats-Request-Info that the broker did not remove.
func (r *request) field(name string) string {
	return string(bytes.TrimSpace(header.GetFold(r.header, name)))
}

// handler serves a request, on the service's goroutine.
type handler func(*request)

// Kinds of requests, named by the subject token after $SYS.REQ.
const (
	kindServer  = "SERVER"
	kindAccount = "ACCOUNT"
	kindUser    = "USER"
	kindDebug   = "DEBUG"
)

// everyServer is the subject token that addresses all servers.
const everyServer = "PING"

// handle passes a request to the handler for its subject.
func (s *System) handle(m *broker.Message) {
	kind, about, name := parseSubject(string(m.Subject))
	h := s.handlers[kind+" "+name]
	if h == nil || s.withdrawn() && (about == everyServer || kind == kindAccount) {
		return
	}
	h(&request{
		account: about, reply: string(m.Reply), header: m.Header(), body: m.Body(), connection: m.Connection,
	})
}

// parseSubject splits a request subject, which is $SYS.REQ.<kind>.<about>.<name> or $SYS.DEBUG.<name>.
func parseSubject(subject string) (kind, about, name string) {
	tokens := strings.SplitN(subject, ".", 5)
	if len(tokens) == 3 && tokens[1] == kindDebug {
		return kindDebug, "", tokens[2]
	}
	tokens = append(tokens, "", "", "", "") // missing tokens are empty
	return tokens[2], tokens[3], tokens[4]
}

// response is the envelope of most responses.
type response struct {
	Server *serverInfo `json:"server"`
	Data   any         `json:"data,omitempty"`
	Error  *apiError   `json:"error,omitempty"`
}

// serve responds with the result of answer, if the request has a reply subject and selects this server.
func (s *System) serve(r *request, answer func() (any, error)) {
	if r.reply == "" {
		return
	}
	selected, err := s.selected(r)
	var data any
	switch {
	case err != nil:
	case !selected:
		return
	default:
		data, err = answer()
	}
	s.respond(r, data, err)
}

// selected reports whether a request is for this server.
func (s *System) selected(r *request) (bool, error) {
	var f filter
	if err := decode(r.body, &f); err != nil {
		return false, err
	}
	return f.selects(s.Identity()), nil
}

// respond sends data, or an error, to the request's reply subject.
func (s *System) respond(r *request, data any, err error) {
	if errors.Is(err, ErrSilent) {
		return
	}
	if err == nil {
		err = s.sendEncoded(s.account, r.reply, encodingFor(r.field("Accept-Encoding")), func(sv *serverInfo) any {
			return &response{Server: sv, Data: data}
		})
	}
	if err == nil {
		return
	}
	var f *apiError
	if !errors.As(err, &f) {
		f = &apiError{internalError, err.Error()}
	}
	s.send(s.account, r.reply, func(sv *serverInfo) any { return &response{Server: sv, Error: f} })
}
