package jetstream

import (
	"bytes"
	"context"
	"strconv"
	"strings"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// apiPrefix begins the subjects of the API.
const apiPrefix = "$JS.API."

// request is a request to the API.
type request struct {
	context.Context
	js      *JetStream
	account *account // who asks; nil if that account does not use JetStream
	from    string   // the account's name
	client  uint64   // number of the connection, 0 if there is none
	subject string
	args    []string // tokens of the subject that stand where the endpoint has wildcards
	header  []byte
	body    []byte
	reply   string
	told    []byte // the header block of the answer, nil for none
	// afterwards, if not nil, is called when the answer was sent.
	afterwards func()
}

// take gets a message to the API, on the service's goroutine.
func (js *JetStream) take(m *broker.Message) {
	name := string(m.Subject)
	e := endpointFor(strings.TrimPrefix(name, apiPrefix))
	if e == nil {
		return // who asks finds out by waiting
	}
	r := &request{
		js: js, account: js.account(m.Account), from: m.Account, client: m.Connection,
		subject: name, args: e.args(strings.TrimPrefix(name, apiPrefix)),
		header: bytes.Clone(m.Header()), body: bytes.Clone(m.Body()), reply: string(m.Reply),
	}
	if r.account == nil && js.Broker.Takes(m.Account, apiPrefix+">") {
		r.leave()
		return
	}
	if e.system && r.from != js.Broker.SystemAccount() {
		return
	}
	settings := js.settings.Load()
	queue, most := &js.requests, settings.MaxRequests
	if e.reads {
		queue, most = &js.infos, settings.MaxInfos
	}
	dropped := js.dispatcher.submit(&job{queue: queue, locks: r.orderLocks(e), work: func(ctx context.Context) {
		r.Context = ctx
		r.serve(e)
	}}, most)
	if dropped > 0 {
		js.Log.Warn("Requests to the API came faster than they were answered, and were dropped", "requests", dropped)
		js.tell(js.Broker.SystemAccount(), advisorySubject+"API.LIMIT_REACHED", func() any {
			return &api.LimitAdvisory{Advisory: js.advisory(advisoryType + "api_limit_reached"), Server: js.Broker.Name(), Dropped: dropped}
		})
	}
}

// noResponders is what requesters are told if there is nobody to answer.
const noResponders = "NATS/1.0 503" + crlf + crlf

// leave has a request of an account that imports the API, or some of it, answered by its exporter, as if there were nobody
// here: clients go on then where an error would stop them.
func (r *request) leave() {
	if r.reply == "" || r.js.Broker.Takes(r.from, r.subject) {
		return
	}
	batch := []broker.Outgoing{{Subject: []byte(r.reply), Header: []byte(noResponders)}}
	if err := r.js.service.Send(r.from, batch); err != nil {
		r.js.Log.Debug("A request could not be refused", "subject", r.subject, "error", err)
	}
}

// decode reads the body.
func (r *request) decode(into any) error {
	return api.Decode(r.body, !r.js.settings.Load().Lax, into)
}

// options reads a body that may say nothing, or something else.
func (r *request) options(into any) error {
	if !api.Optional(r.body) {
		return nil
	}
	return r.decode(into)
}

// stream returns the stream that the first argument names.
func (r *request) stream() (*stream, error) { return r.account.stream(r.args[0]) }

// admissible tells why nobody looks at the request.
func (r *request) admissible() error {
	if tooNew(r.header) {
		return api.ErrRequiredAPILevel
	}
	if r.account == nil {
		return api.ErrNotEnabledForAccount
	}
	return nil
}

// tooNew reports whether a request needs another level of the API than this.
func tooNew(header []byte) bool {
	value, found := headerValue(header, "Nats-Required-Api-Level")
	if !found {
		return false
	}
	level, err := strconv.Atoi(subject.View(value))
	return err != nil || level > api.Level
}
