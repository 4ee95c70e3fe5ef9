package backend

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"time"

	"github.com/trellismq/trellis/internal/base/redact"
)

const (
	// EventPrefix and the action make the subject of an audit event.
	EventPrefix = "$SYS.EVENT.CONSOLE."
	// EventType is the schema name in every [Event].
	EventType = "io.trellis.advisory.v1.console_action"

	// actionOverhead is the room in the body of an action for all but the payload.
	actionOverhead = 64 << 10
)

// Event is the audit event of an action, whether or not that has succeeded. It has no payloads.
type Event struct {
	Type    string    `json:"type"`
	ID      string    `json:"id"`
	Time    time.Time `json:"time"`
	Server  string    `json:"server"` // set by the host
	Action  string    `json:"action"`
	User    string    `json:"user"`
	Account string    `json:"account"`
	Address string    `json:"address"`
	Domain  string    `json:"domain,omitempty"` // of JetStream, if the user has chosen one
	Target  Target    `json:"target"`
	Result  string    `json:"result,omitempty"`
	Error   string    `json:"error,omitempty"`
}

// Target is what an action applies to. Each action uses some of the members.
type Target struct {
	Subject   string `json:"subject,omitempty"`
	Stream    string `json:"stream,omitempty"`
	Consumer  string `json:"consumer,omitempty"`
	Bucket    string `json:"bucket,omitempty"`
	Key       string `json:"key,omitempty"`
	Transform string `json:"transform,omitempty"`
	Owner     string `json:"owner,omitempty"`
	// ServerID and CID name a connection.
	ServerID string `json:"server_id,omitempty"`
	CID      uint64 `json:"cid,omitempty"`
	// Seq is a message's sequence, or the revision of a key that an edit replaces.
	Seq     uint64    `json:"seq,omitempty"`
	Keep    uint64    `json:"keep,omitempty"`
	Version uint64    `json:"version,omitempty"`
	Until   time.Time `json:"until,omitzero"`
}

func (t *Target) check() error {
	for _, text := range []string{t.Subject, t.Stream, t.Consumer, t.Bucket, t.Key, t.Transform, t.Owner, t.ServerID} {
		if len(text) > maxSubject {
			return invalid("%.40q is longer than %d bytes", text, maxSubject)
		}
	}
	return nil
}

// actionRequest is the body of every action.
type actionRequest struct {
	Target
	Headers [][2]string `json:"headers"`
	Payload []byte      `json:"payload"`
	// DespiteMask confirms a write although the user may have seen only a masked form of the message.
	DespiteMask bool `json:"despite_mask"`
}

// action changes something as the session's user, and returns a sentence that says what it did.
type action func(*request, *actionRequest) (result string, err error)

// outcome is the response to an action.
type outcome struct {
	Result string         `json:"result"`
	Trace  *traceDocument `json:"trace,omitempty"`
}

func (perform action) withOutcome(r *request, a *actionRequest) (outcome, error) {
	result, err := perform(r, a)
	return outcome{Result: result}, err
}

// audited returns the handler of an action.
func (b *Backend) audited(
	name string, perform func(*request, *actionRequest) (outcome, error),
) func(http.ResponseWriter, *request) error {
	return func(w http.ResponseWriter, r *request) error {
		if err := r.slots.acquire(r); err != nil {
			return err
		}
		defer r.slots.release()
		var body actionRequest
		maxPayload := r.conn.NATS().MaxPayload()
		if err := readJSON(w, r.http, maxPayload*4/3+actionOverhead, &body); err != nil {
			return err
		}
		if err := body.check(); err != nil {
			return err
		}
		r.Context = r.conn.Context() // the event needs the outcome, also if the browser leaves
		done, err := perform(r, &body)
		event := &Event{
			Type: EventType, ID: rand.Text(), Time: b.clock.Now().UTC(), Action: name, Target: body.Target,
			User: r.identity.User, Account: r.identity.Account, Address: remoteOf(r.http).Addr().String(),
			Domain: r.conn.Domain(),
		}
		if err != nil {
			event.Error = fmt.Sprintf("%.*s", maxSubject, redact.Rejection(err))
			b.host.Audit(event)
			return err
		}
		event.Result = done.Result
		b.host.Audit(event)
		respond(w, http.StatusOK, done)
		return nil
	}
}
