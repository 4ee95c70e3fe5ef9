package system

import (
	"bytes"
	"errors"
	"strings"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/internal/base/header"
)

// request is a message that somebody sent to the server.
type request struct {
	account string // token of the subject where an account stands, or the server
	reply   string // empty when no answer is awaited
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

// handler answers a request, on the goroutine of the service.
type handler func(*request)

// Kinds of subjects: what stands behind $SYS.REQ.
const (
	kindServer  = "SERVER"
	kindAccount = "ACCOUNT"
	kindUser    = "USER"
	kindDebug   = "DEBUG"
)

// everyServer stands for all servers in subjects.
const everyServer = "PING"

// handle finds out what a message asks for and has it answered.
func (s *System) handle(m *broker.Message) {
	kind, about, name := parse(string(m.Subject))
	h := s.handlers[kind+" "+name]
	if h == nil || s.withdrawn() && (about == everyServer || kind == kindAccount) {
		return
	}
	h(&request{account: about, reply: string(m.Reply), header: m.Header(), body: m.Body(), connection: m.Connection})
}

// parse takes a subject apart that the service subscribed to:
// $SYS.REQ.<kind>.<about>.<name> or $SYS.DEBUG.<name>.
func parse(subject string) (kind, about, name string) {
	tokens := strings.SplitN(subject, ".", 5)
	if len(tokens) == 3 && tokens[1] == kindDebug {
		return kindDebug, "", tokens[2]
	}
	tokens = append(tokens, "", "", "", "") // of what is not there
	return tokens[2], tokens[3], tokens[4]
}

// answerDocument is how most requests are answered.
type answerDocument struct {
	Server *server  `json:"server"`
	Data   any      `json:"data,omitempty"`
	Error  *failure `json:"error,omitempty"`
}

// serve answers a request with what answer returns, unless it is not for this server.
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
	s.conclude(r, data, err)
}

// selected reports whether a request is for this server.
func (s *System) selected(r *request) (bool, error) {
	var f filter
	if err := decode(r.body, &f); err != nil {
		return false, err
	}
	return f.selects(s.Identity()), nil
}

// conclude answers with data, or with an error.
func (s *System) conclude(r *request, data any, err error) {
	if errors.Is(err, ErrSilent) {
		return
	}
	if err == nil {
		s.dispatch(s.account, r.reply, encodingFor(r.field("Accept-Encoding")), func(sv *server) any {
			return &answerDocument{Server: sv, Data: data}
		})
		return
	}
	var f *failure
	if !errors.As(err, &f) {
		f = &failure{failed, err.Error()}
	}
	s.send(s.account, r.reply, func(sv *server) any { return &answerDocument{Server: sv, Error: f} })
}
