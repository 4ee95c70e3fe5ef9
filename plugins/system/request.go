package system

import (
	"errors"
	"strings"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/protocol"
)

// request is a message that somebody sent to the server.
type request struct {
	account string // token of the subject where an account stands, or the server
	reply   string // empty when no answer is awaited
	header  header
	body    []byte // valid while the request is handled
}

// header is the header block of a request.
type header string

// get returns the first value of a name. Lines and names are told apart as the broker
// does when it takes out what requesters say of themselves: a reader that is more lenient
// would find what the broker has overlooked, and believe it.
func (h header) get(name string) string {
	_, lines, _ := strings.Cut(string(h), protocol.CRLF)
	for line := range strings.SplitSeq(lines, protocol.CRLF) {
		if key, value, _ := strings.Cut(line, ":"); strings.EqualFold(key, name) {
			return strings.TrimSpace(value)
		}
	}
	return ""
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
	if h == nil {
		return
	}
	h(&request{account: about, reply: string(m.Reply), header: header(m.Header()), body: m.Body()})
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
		s.dispatch(s.account, r.reply, encodingFor(r.header.get("Accept-Encoding")), func(sv *server) any {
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
