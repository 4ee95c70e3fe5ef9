package backend

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// resend publishes a dead letter to its original subject and stream. Its message ID makes a repetition harmless.
func resend(r *request, a *actionRequest) (string, error) {
	dead, err := getMessage(r, a.Stream, a.Seq)
	if err != nil {
		return "", err
	}
	stream, subject := lastHeader(dead.Header, deadStreamHeader), lastHeader(dead.Header, deadSubjectHeader)
	if stream == "" || subject != a.Subject {
		return "", invalid("message %d of stream %s is not a dead letter from %.100q", a.Seq, a.Stream, a.Subject)
	}
	if err := cmp.Or(checkLiteral("subject", subject), checkName("stream", stream)); err != nil {
		return "", err
	}
	if !a.DespiteMask && r.mayBeMasked(dead) {
		return "", failure(http.StatusConflict, "a transform may mask this dead letter, so this could store the "+
			"mask; nothing was sent. Load the page again")
	}
	m := &nats.Msg{Subject: subject, Header: originalHeader(dead), Data: dead.Data}
	m.Header.Set(nats.MsgIdHdr, resendID(a.Stream, dead))
	m.Header.Set(nats.ExpectedStreamHdr, stream)
	arrival, err := forecast(r, m, stream)
	if err != nil {
		return "", fmt.Errorf("nothing was sent: %w", err)
	}
	result := describeDuplicate(stream, arrival.Duplicate) // the subscribers must not get it again either
	if arrival.Duplicate == 0 {
		result, err = storeIn(r, stream, m)
	}
	if err == nil {
		r.resent.add(r.resentKey(a.Stream, dead), time.Now().UTC())
	}
	return result, err
}

// originalHeader returns the fields of a dead letter that its publisher has written, without instructions to servers.
func originalHeader(dead *api.StoredMsg) nats.Header {
	own := nats.Header{}
	for name, value := range header.Fields(dead.Header) {
		switch string(name) {
		case deadStreamHeader, deadSubjectHeader, deadSequenceHeader, deadConsumerHeader, deadDeliveriesHeader,
			deadReasonHeader:
		default:
			if !header.HasPrefix(name, "Nats-") {
				own.Add(string(name), string(value))
			}
		}
	}
	return own
}

func resendID(stream string, dead *api.StoredMsg) string {
	return fmt.Sprintf("resend.%s.%d.%d", stream, dead.Seq, dead.Time.UnixNano())
}

// traceStep has the members of a trace's step that a forecast needs.
type traceStep struct {
	Type      string `json:"type"`
	Error     string `json:"error"`
	Stream    string `json:"stream"`
	Subject   string `json:"subject"`
	Duplicate uint64 `json:"duplicate"`
	Transform string `json:"transform"`
	On        string `json:"on"`
	Verdict   string `json:"verdict"`
	Same      bool   `json:"same"`
}

// forecast traces a message, and returns the step of a stream if the message would arrive there unchanged. A dead
// letter has passed the transforms once, and no publish can skip them.
func forecast(r *request, m *nats.Msg, stream string) (arrival traceStep, _ error) {
	document, _, err := runTrace(r, m)
	if err != nil {
		return arrival, err
	}
	for _, event := range document.Events {
		var branch string // the stream that the ingest steps belong to
		for _, raw := range event.Steps {
			var step traceStep
			if err := json.Unmarshal(raw, &step); err != nil {
				return arrival, failure(http.StatusBadGateway, "the trace cannot be read: %v", err)
			}
			if step.Type == "js" {
				branch = step.Stream
			}
			if step.Type == "js" && branch == stream {
				arrival = step
			}
			if step.Type == "in" || step.On == "publish" || step.On == "ingest" && branch == stream {
				err = cmp.Or(err, step.checkUnchanged())
			}
		}
	}
	return arrival, cmp.Or(err, arrival.checkArrival(m.Subject, stream))
}

func (s *traceStep) checkUnchanged() error {
	switch {
	case s.Type == "in" && s.Error != "":
		return failure(http.StatusForbidden, "%s", s.Error)
	case s.Type == "in", s.Verdict == "unchanged", s.Same:
		return nil
	case s.Verdict == "replaced":
		return failure(http.StatusConflict, "the transform %q would change the message a second time", s.Transform)
	case s.Verdict == "pending":
		return failure(http.StatusConflict, "the transform %q on ingest may change the message a second time",
			s.Transform)
	}
	return failure(http.StatusConflict, "the transform %q has %s the message in a trial: %s",
		s.Transform, strings.Replace(s.Verdict, "failed", "failed on", 1), cmp.Or(s.Error, "it gives no reason"))
}

func (s *traceStep) checkArrival(subject, stream string) error {
	switch {
	case s.Stream == "":
		return failure(http.StatusConflict, "a message on %q does not reach stream %s. The stream may have got it from "+
			"a source or under another subject, or may be unavailable", subject, stream)
	case s.Error != "":
		return failure(http.StatusConflict, "stream %s would refuse it: %s", stream, s.Error)
	case s.Subject != subject:
		return failure(http.StatusConflict, "stream %s would store it under the subject %q", stream, s.Subject)
	}
	return nil
}

// maxResent is the least number of dead letters that a server remembers as sent again.
const maxResent = 10_000

// resentLetters has the times at which this server's console has sent dead letters again. It is safe for concurrent
// use.
type resentLetters struct {
	mu                sync.Mutex
	current, previous map[resentKey]time.Time
}

type resentKey struct{ account, domain, id string }

func (r *request) resentKey(stream string, dead *api.StoredMsg) resentKey {
	return resentKey{r.identity.Account, r.conn.Domain(), resendID(stream, dead)}
}

func (l *resentLetters) add(key resentKey, at time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.current == nil || len(l.current) == maxResent {
		l.previous = l.current
		l.current = make(map[resentKey]time.Time)
	}
	l.current[key] = at
}

// at returns the zero time for an unknown dead letter.
func (l *resentLetters) at(key resentKey) time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return cmp.Or(l.current[key], l.previous[key])
}
