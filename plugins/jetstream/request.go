package jetstream

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"strings"
	"sync/atomic"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/internal/header"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/consumer"
	"github.com/trellismq/trellis/plugins/jetstream/internal/dispatch"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

// request is one API request. Its context ends when JetStream closes.
type request struct {
	context.Context
	js          *JetStream
	accountName string
	account     *account // nil if JetStream is not enabled for it
	connection  uint64   // 0 for a request from inside the server

	subject, reply string
	args           []string // see endpoint.args
	header, body   []byte

	// Set by handlers.
	responseHeader []byte
	afterResponse  func() // called once the response is sent
}

// callCounts counts API responses.
type callCounts struct{ total, errors atomic.Uint64 }

func (c *callCounts) add(failed bool) {
	c.total.Add(1)
	if failed {
		c.errors.Add(1)
	}
}

// handle queues an API request. It runs on the goroutine of the API service.
func (js *JetStream) handle(m *broker.Message) {
	name := string(m.Subject)
	operation := strings.TrimPrefix(name, wire.APIPrefix)
	e := findEndpoint(operation)
	if e == nil {
		return // the client times out
	}
	r := &request{
		js: js, accountName: m.Account, account: js.account(m.Account), connection: m.Connection,
		subject: name, reply: string(m.Reply), args: e.args(operation),
		header: bytes.Clone(m.Header()), body: bytes.Clone(m.Body()),
	}
	switch {
	case r.account == nil && js.Broker.Takes(m.Account, wire.APIPrefix+">"):
		r.leaveToExporter()
	case !e.systemOnly || r.accountName == js.Broker.SystemAccount():
		r.enqueue(e)
	}
}

// leaveToExporter handles a request of an account that imports some of the API and has no JetStream itself. For a
// subject that is not imported it responds "no responders": clients go on after that, where an error would stop them.
func (r *request) leaveToExporter() {
	if !r.js.Broker.Takes(r.accountName, r.subject) {
		r.respond(header.AppendStatus(nil, "503"), nil)
	}
}

func (r *request) enqueue(e *endpoint) {
	js, settings := r.js, r.js.settings.Load()
	queue, limit := &js.writeQueue, settings.MaxRequests
	if e.access == readsAccount || e.access == readsStream && !e.slow {
		queue, limit = &js.readQueue, settings.MaxInfos
	}
	job := &dispatch.Job{Queue: queue, Locks: dispatch.Locks(r.connection, r.accountName, r.arg(0), e.access)}
	job.Run = func(ctx context.Context) {
		r.Context = ctx
		r.serve(e)
	}
	if dropped := js.dispatcher.Submit(job, limit); dropped > 0 {
		js.Log.Warn("The JetStream API queue is full; waiting requests were dropped", "requests", dropped)
		js.env.PublishEvent(js.Broker.SystemAccount(), wire.AdvisoryPrefix+"API.LIMIT_REACHED", func() any {
			advisory := js.env.NewAdvisory("api_limit_reached")
			return &api.LimitAdvisory{Advisory: advisory, Server: js.Broker.Name(), Dropped: dropped}
		})
	}
}

// serve runs the handler, responds, and publishes the audit advisory.
func (r *request) serve(e *endpoint) {
	var response api.Answer
	if r.accountName == r.js.Broker.SystemAccount() && e.pattern != "INFO" && !e.systemOnly {
		response = errorResponse("system", api.ErrNotEnabledForAccount)
	} else if response = e.handle(r); response == nil {
		return
	}
	text, err := json.Marshal(response)
	if err != nil {
		r.js.Log.Error("Failed to encode an API response", "subject", r.subject, "error", err)
		return
	}
	failed := response.Head().Error != nil
	counted := !e.quiet || failed
	if counted { // before the response, so that the client's next request sees it counted
		r.js.calls.add(failed)
		if r.account != nil {
			r.account.calls.add(failed)
		}
	}
	r.respond(r.responseHeader, text)
	if r.afterResponse != nil {
		r.afterResponse()
	}
	if counted {
		r.audit(text)
	}
}

func (r *request) respond(block, body []byte) {
	if r.reply == "" {
		return
	}
	response := []broker.Outgoing{{Subject: []byte(r.reply), Header: block, Body: body}}
	if err := r.js.env.Service.Send(r.accountName, response); err != nil && !errors.Is(err, broker.ErrClosed) {
		r.js.Log.Debug("Failed to send an API response", "subject", r.subject, "error", err)
	}
}

func (r *request) audit(response []byte) {
	r.js.env.PublishEvent(r.accountName, wire.AdvisoryPrefix+"API", func() any {
		return &api.AuditAdvisory{
			Advisory: r.js.env.NewAdvisory("api_audit"), Server: r.js.Broker.Name(), Client: r.clientInfo(),
			Subject: r.subject, Request: string(r.body), Response: string(response),
		}
	})
}

func (r *request) clientInfo() *api.ClientInfo {
	return r.js.env.ClientInfo(r.connection, r.accountName)
}

// arg returns an argument from the subject, or "" if the subject has fewer.
func (r *request) arg(i int) string {
	if i < len(r.args) {
		return r.args[i]
	}
	return ""
}

func (r *request) decode(into any) error { return api.Decode(r.body, !r.js.settings.Load().Lax, into) }

// decodeOptional is decode for an operation that ignores a body which is not a JSON object.
func (r *request) decodeOptional(into any) error {
	if !api.Optional(r.body) {
		return nil
	}
	return r.decode(into)
}

// decodeRequired is decode for an operation that rejects an empty body.
func (r *request) decodeRequired(into any) error {
	if api.Blank(r.body) {
		return api.ErrBadRequest
	}
	return r.decode(into)
}

// stream returns the stream that the subject names.
func (r *request) stream() (*stream, error) { return r.account.stream(r.arg(0)) }

// consumer returns the consumer that the subject names.
func (r *request) consumer() (*consumer.Consumer, error) {
	s, err := r.stream()
	if err != nil {
		return nil, err
	}
	return s.consumers.Get(r.arg(1))
}
