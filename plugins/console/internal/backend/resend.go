package backend

import (
	"cmp"
	"fmt"
	"net/http"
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
