package jetstream

import (
	"bytes"
	"cmp"
	"context"
	"crypto/hmac"
	"encoding/json"
	"errors"
	"strings"
	"sync/atomic"

	"github.com/trellismq/trellis/core/account/jsrights"
	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/panics"
	"github.com/trellismq/trellis/plugins/host/jsclient"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/consumer"
	"github.com/trellismq/trellis/plugins/jetstream/internal/dispatch"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/sdk/auth"
)

// request is one API request. Its context ends when JetStream closes.
type request struct {
	context.Context
	js          *JetStream
	accountName string
	account     *account // nil if JetStream is not enabled for it
	duringStart bool     // account was looked up before all accounts had been enabled
	connection  uint64   // 0 for a request from inside the server
	systemOnly  bool     // it needs no account with JetStream

	subject, reply string
	args           []string // see endpoint.args
	header, body   []byte
	limits         jsrights.Limits // that the rights of its user call for

	// Set only in a cluster.
	client      *api.ClientInfo // of a forwarded request
	origin      string          // the cluster in which the request was received
	target      *stream         // the stream that the request names, which this server leads
	unavailable error           // why no leader has executed the request

	// Set by handlers.
	interest       []subscriptionRef
	responseHeader []byte
	responseMark   []byte // the reply subject of a response that holds a stored message; see package getresponse
	afterResponse  func() // called once the response is sent
	unchanged      bool   // it asks for a change that is in effect already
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
	duringStart := js.starting.Load() // before the account is looked up
	r := &request{
		js: js, accountName: m.Account, account: js.account(m.Account), duringStart: duringStart,
		connection: m.Connection, subject: name, reply: string(m.Reply), args: e.args(operation),
		header: bytes.Clone(m.Header()), body: bytes.Clone(m.Body()),
	}
	r.readLimits(e)
	switch {
	case js.cluster == nil && e.handle == nil:
	case js.cluster != nil && r.fromOtherImplementation():
	case r.account == nil && js.Broker.Takes(m.Account, wire.APIPrefix+">"):
		r.leaveToExporter()
	case !e.systemOnly || r.mayAdminister(e):
		r.enqueue(e)
	}
}

// fromOtherImplementation reports whether a nats-server of the same cluster has relayed the request to its own
// JetStream, which it does through the system account.
func (r *request) fromOtherImplementation() bool {
	return r.connection == 0 && r.accountName == r.js.Broker.SystemAccount() &&
		header.Has(r.header, wire.HeaderRequestInfo)
}

// leaveToExporter handles a request of an account that imports some of the API and has no JetStream itself. For a
// subject that is not imported it responds "no responders": clients go on after that, where an error would stop them.
func (r *request) leaveToExporter() {
	if !r.js.Broker.Takes(r.accountName, r.subject) {
		r.respond(header.AppendStatus(nil, "503"), nil)
	}
}

func (r *request) enqueue(e *endpoint) {
	job := &dispatch.Job{Detaches: e.access == readsMessages}
	if r.js.cluster == nil {
		job.Locks = dispatch.Locks(r.connection, r.accountName, r.arg(0), e.access)
	} else {
		job.Locks = dispatch.ClusterLocks(r.connection, r.accountName, r.arg(0), r.partOfStream(e), e.access)
		job.Lane = dispatch.LaneOf(r.accountName, r.arg(0), e.access)
	}
	job.Run = func(ctx context.Context) {
		r.Context = ctx
		r.serve(e)
	}
	r.submit(e, job)
}

// outcome is an executed request.
type outcome struct {
	Header []byte          `json:"header,omitempty"`
	Mark   []byte          `json:"mark,omitempty"` // see request.responseMark
	Body   json.RawMessage `json:"body,omitempty"` // nil if there is no response
	Failed bool            `json:"failed,omitempty"`
	// Unchanged is request.unchanged.
	Unchanged bool `json:"unchanged,omitempty"`
	// Interest lists the subscriptions that the response tells the client to use.
	Interest []subscriptionRef `json:"interest,omitempty"`

	unavailable bool // it failed because this server does not lead, or not yet with the wanted configuration
}

// serve has the request executed, responds, and publishes the audit advisory.
func (r *request) serve(e *endpoint) {
	var result outcome
	switch {
	case r.accountName == r.js.Broker.SystemAccount() && e.pattern != "INFO" && !e.systemOnly:
		result = r.encode(errorResponse("system", api.ErrNotEnabledForAccount))
	case r.js.cluster != nil:
		result = r.explainOldLeader(r.js.cluster.route(r, e))
	default:
		result = r.execute(e)
	}
	if result.Body == nil {
		return
	}
	changesNothing := e.reads() || result.Unchanged
	counted := (!e.quiet || result.Failed) && !(changesNothing && r.isOwnCheck())
	if counted { // before the response, so that the client's next request sees it counted
		r.js.calls.add(result.Failed)
		if r.account != nil {
			r.account.calls.add(result.Failed)
		}
	}
	r.responseMark = result.Mark
	r.respond(result.Header, result.Body)
	if r.afterResponse != nil {
		r.afterResponse()
	}
	if e.secret {
		r.body = nil
	}
	if counted {
		r.audit(result.Body)
	}
}

// isOwnCheck reports whether a server, or a module of this one, has marked the request as its own check.
func (r *request) isOwnCheck() bool {
	proof, isMarked := header.Lookup(r.header, jsclient.CheckHeader)
	if !isMarked {
		return false
	}
	if r.connection == 0 { // it comes from a service of this server, or over a route
		return hmac.Equal(proof, []byte(jsclient.CheckProof(r.subject))) || r.isCheckOfBucket(string(proof))
	}
	client, found := r.js.Broker.Client(r.connection)
	if !found { // it comes from a leaf node, or its client has left
		return false
	}
	var c broker.Connection
	client.Inspect(&c)
	return c.Type == auth.Module && strings.HasPrefix(c.User, "module:") // and not a user whom a module serves
}

// isCheckOfBucket reports whether this server, or one behind a route or a gateway, has signed the check of a bucket. A
// leaf node may belong to a tenant, who must not be able to keep requests out of the audit.
func (r *request) isCheckOfBucket(proof string) bool {
	b := r.js.Broker
	isKnown := func(id string) bool { return id == b.ID() || contract.Of(b).Peers().IsConnected(id) }
	check := jsclient.Check{Account: r.accountName, Subject: r.subject, Body: r.body}
	return strings.HasPrefix(r.arg(0), "KV_") && jsclient.IsSignedCheck(proof, check, isKnown)
}

// execute runs the handler on this server.
func (r *request) execute(e *endpoint) outcome {
	r.systemOnly = e.systemOnly
	if r.js.cluster != nil && e.clustered != nil {
		return r.encode(e.clustered(r))
	}
	return r.encode(e.handle(r))
}

func (r *request) encode(response api.Answer) outcome {
	if response == nil {
		return outcome{}
	}
	text, err := json.Marshal(response)
	if err != nil {
		r.js.Log.Error("Failed to encode an API response", "subject", r.subject, "error", err)
		head := *response.Head()
		head.Error = api.ErrStreamGeneral.With("the response cannot be encoded: " + err.Error())
		return outcome{Body: wire.MustMarshal(&head), Failed: true}
	}
	failure := response.Head().Error
	return outcome{
		Header: r.responseHeader, Mark: r.responseMark, Body: text, Failed: failure != nil, Interest: r.interest,
		Unchanged:   r.unchanged,
		unavailable: failure == api.ErrClusterNotAvailable || failure == wire.ErrOutcomeUnknown,
	}
}

func (r *request) respond(block, body []byte) {
	if r.reply == "" {
		return
	}
	response := []broker.Outgoing{{Subject: []byte(r.reply), Reply: r.responseMark, Header: block, Body: body}}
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
	if r.client != nil {
		return r.client
	}
	return r.js.env.ClientInfo(r.connection, r.accountName)
}

// arg returns an argument from the subject, or "" if the subject has fewer.
func (r *request) arg(i int) string {
	if i < len(r.args) {
		return r.args[i]
	}
	return ""
}

func (r *request) decode(into any) (err error) {
	defer panics.Recover(panics.Slog(r.js.Log), &err)
	return api.Decode(r.body, !r.js.settings.Load().Lax, into)
}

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
func (r *request) stream() (*stream, error) {
	switch {
	case r.js.cluster == nil:
		return r.account.stream(r.arg(0))
	case r.target == nil:
		return nil, cmp.Or(r.unavailable, error(api.ErrStreamNotFound))
	}
	return r.target, nil
}

// consumer returns the consumer that the subject names. A reader gets only its own.
func (r *request) consumer() (*consumer.Consumer, error) {
	s, err := r.stream()
	if err != nil {
		return nil, err
	}
	if r.limits.Owner == "" {
		return s.consumers.Get(r.arg(1))
	}
	return s.consumers.GetOwned(r.arg(1), r.limits.Owner)
}
