package backend

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
)

// traceDocument has the events of a trace, one for each server that the message has reached.
type traceDocument struct {
	Events []traceEvent `json:"events"`
}

// traceEvent is what one server has done with a traced message.
type traceEvent struct {
	Server struct {
		Name    string `json:"name"`
		Cluster string `json:"cluster,omitempty"`
	} `json:"server"`
	// Hop is the hop by which the message has arrived. It is empty on the first server.
	Hop string `json:"hop"`
	// Hops is the number of servers that it was passed to.
	Hops  int               `json:"hops"`
	Steps []json.RawMessage `json:"events"`
}

// parentHop returns the hop by which a message has reached the server that has made a hop.
func parentHop(hop string) string { return hop[:max(strings.LastIndexByte(hop, '.'), 0)] }

// trace follows a message without delivering it. Transforms do run, which makes this an action.
func trace(r *request, a *actionRequest) (outcome, error) {
	m, err := messageOf(a)
	if err != nil {
		return outcome{}, err
	}
	if !r.host.HasSystemAccount() {
		return outcome{}, failure(http.StatusConflict, "this server has no system account, so it would deliver the "+
			"message in place of tracing it; remove no_sys_acc from its configuration")
	}
	if err := checkTraceable(m); err != nil {
		return outcome{}, err
	}
	send := func(ctx context.Context, more func([]byte) bool) error { return r.conn.Trace(ctx, m, more) }
	document, expected, err := runTrace(r, send, func(*traceDocument) bool { return false })
	result := fmt.Sprintf("Servers that have reported: %d of %d.", len(document.Events), expected)
	return outcome{Result: result, Trace: document}, err
}

// traceSender starts a trace, and passes each event to more, until that returns false or ctx ends.
type traceSender func(ctx context.Context, more func(event []byte) bool) error

// runTrace also returns how many servers should have reported. It ends early once the events suffice.
func runTrace(
	r *request, send traceSender, suffice func(*traceDocument) bool,
) (_ *traceDocument, expected int, err error) {
	ctx, cancel := context.WithCancel(r)
	defer cancel()
	var document traceDocument
	expected = 1
	err = send(ctx, func(data []byte) bool {
		event, ok := parseTraceEvent(data)
		if !ok { // another client has published on the inbox
			return true
		}
		if len(document.Events) == 0 {
			time.AfterFunc(serverTimeout, cancel) // the page marks the servers that have not reported by then
		}
		document.Events = append(document.Events, event)
		expected += event.Hops
		return !document.isComplete(expected) && !suffice(&document)
	})
	if errors.Is(err, context.Canceled) && r.Err() == nil {
		err = nil
	}
	return &document, expected, err
}

// isComplete reports whether all servers have reported. Events arrive in any order, so the count alone could be reached
// before a server has said that it has passed the message on.
func (d *traceDocument) isComplete(expected int) bool {
	reported := make(map[string]bool)
	for _, e := range d.Events {
		reported[e.Hop] = true
	}
	for hop := range reported {
		if !reported[parentHop(hop)] {
			return false
		}
	}
	return len(d.Events) >= expected
}

func parseTraceEvent(data []byte) (traceEvent, bool) {
	var event struct {
		traceEvent
		Request struct{ Header nats.Header }
	}
	if json.Unmarshal(data, &event) != nil || len(event.Steps) == 0 {
		return traceEvent{}, false
	}
	event.Hop = event.Request.Header.Get("Nats-Trace-Hop")
	return event.traceEvent, true
}

// checkTraceable refuses a message that a trace would deliver, or whose events could not be read.
func checkTraceable(m *nats.Msg) error {
	if isServiceSubject(m.Subject) {
		return invalid("%.100q belongs to the server itself, which would carry the request out", m.Subject)
	}
	for name := range m.Header {
		lower := strings.ToLower(name)
		if strings.HasPrefix(lower, "nats-trace-") || lower == "accept-encoding" {
			return invalid("the header %.100q controls the trace itself; leave it out", name)
		}
	}
	return nil
}

// isServiceSubject reports whether a part of the server may listen on a subject. Apart from streams, those parts take
// no notice of a trace, as in nats-server.
func isServiceSubject(subject string) bool {
	first, _, _ := strings.Cut(subject, ".")
	isBucket := first == "$KV" || first == "$O"
	return first == "_STAN" || strings.HasPrefix(first, "$") && !isBucket
}
