package backend

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/console/internal/backend/userconn"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

const (
	// A live subscription shows at most followBurst messages per followPeriod.
	followBurst  = 200
	followPeriod = time.Second
	// keepAlivePeriod is the longest silence, so that proxies keep the response open.
	keepAlivePeriod = 15 * time.Second
)

// followEvent is one line of a live subscription's response. An empty one keeps the response alive.
type followEvent struct {
	// Subscribed says that messages from now on are shown, and Gap that some are not until the next Subscribed.
	Subscribed bool     `json:"subscribed,omitempty"`
	Gap        bool     `json:"gap,omitempty"`
	Message    *message `json:"message,omitempty"`
	Error      string   `json:"error,omitempty"`
}

// follower streams the messages on a subject to the browser. When they come faster than the rate or the browser
// allows, it unsubscribes for a period. So a busy subject is sampled, and costs neither memory nor much time.
type follower struct {
	request *request
	subject string
	filter  *condition
	out     *json.Encoder
	wroteAt time.Time
}

func follow(w http.ResponseWriter, r *request) error {
	f := &follower{request: r, subject: r.text("subject"), filter: r.condition(), out: json.NewEncoder(timedWriter{w})}
	r.note(checkFilter("subject", f.subject))
	if r.problem != nil {
		return r.problem
	}
	if err := r.beginTransfer(); err != nil {
		return err
	}
	defer r.transfers.release()
	w.Header().Set("Content-Type", "application/x-ndjson")
	w.Header().Set("X-Accel-Buffering", "no")
	_ = f.send(followEvent{Error: f.run().Error()}) // the browser may be gone
	return nil
}

func (f *follower) send(e followEvent) error {
	f.wroteAt = time.Now()
	return f.out.Encode(e)
}

// run returns why it has ended.
func (f *follower) run() error {
	for {
		if err := f.relay(); !errors.Is(err, userconn.ErrOverflow) {
			return err
		}
		if err := f.send(followEvent{Gap: true}); err != nil {
			return err
		}
		if !wait.Sleep(f.request, followPeriod) {
			return context.Cause(f.request)
		}
	}
}

// relay subscribes, and sends messages until an error, or until there are too many.
func (f *follower) relay() error {
	sub, err := f.request.conn.Subscribe(f.request, f.subject)
	if err != nil {
		return err
	}
	defer sub.Close()
	err = f.send(followEvent{Subscribed: true})
	periodStart, shown := time.Now(), 0
	for err == nil {
		var m *nats.Msg
		m, err = sub.Next(keepAlivePeriod)
		if err != nil {
			break
		}
		if time.Since(periodStart) >= followPeriod {
			periodStart, shown = time.Now(), 0
		}
		row := f.row(m)
		switch {
		case row != nil && shown == followBurst:
			err = userconn.ErrOverflow
		case row != nil:
			shown++
			err = f.send(followEvent{Message: row})
		case time.Since(f.wroteAt) >= keepAlivePeriod:
			err = f.send(followEvent{})
		}
	}
	return err
}

// row returns nil if m is nil or the filter leaves it out.
func (f *follower) row(m *nats.Msg) *message {
	if m == nil {
		return nil
	}
	received := &api.StoredMsg{
		Subject: m.Subject, Header: userconn.HeaderBlock(m.Header), Data: m.Data, Time: time.Now().UTC(),
	}
	accepted, _ := f.filter.accepts(f.request, received) // the subscription ends with the request too
	if !accepted {
		return nil
	}
	row := newMessage(received, previewSize)
	row.Reply = m.Reply
	return row
}
