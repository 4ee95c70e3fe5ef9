package jetstream

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/account/jsrights"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/replication/controller"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/streams/replication/transport"
)

// The server that receives an API request sends it to the leader of the meta group or of the stream, and responds to
// the client itself. So a request gets exactly one response, and survives a change of leader.

const (
	// leaderTimeout is how long a request looks for a leader. It is below the five seconds that clients wait.
	leaderTimeout = 4 * time.Second
	// noQuorumTimeout replaces it while too few replicas are online to elect one.
	noQuorumTimeout = 500 * time.Millisecond
	// callTimeout bounds a request that a leader has accepted.
	callTimeout = time.Minute
	// interestTimeout bounds the wait for the subscriptions of a new stream or consumer to reach this server.
	interestTimeout = 500 * time.Millisecond
	// The pause between two attempts grows between these bounds.
	minRetryPause = time.Millisecond
	maxRetryPause = 50 * time.Millisecond
)

// forwardedRequest is an API request on its way to a leader.
type forwardedRequest struct {
	Account string          `json:"account"`
	Subject string          `json:"subject"`
	Header  []byte          `json:"header,omitempty"`
	Body    []byte          `json:"body,omitempty"`
	Client  *api.ClientInfo `json:"client,omitempty"`
	Cluster string          `json:"cluster,omitempty"` // of the server that received it
	// Marked says that a server has written the marks in Subject. Release 0.12 forwards those of its clients.
	Marked bool `json:"marked,omitempty"`
	// Internal selects internalEndpoints.
	Internal bool `json:"internal,omitempty"`
	// Stream is the stream whose leader is wanted. If it is zero, the meta leader is.
	Stream meta.ID `json:"stream,omitzero"`

	// inDoubt is set once an attempt may have changed something. Only the sender knows it.
	inDoubt bool
}

// forwardedResponse is the result of a request, or the reason why the server did not execute it.
type forwardedResponse struct {
	outcome
	Declined bool   `json:"declined,omitempty"`
	Leader   string `json:"leader,omitempty"`  // if declined: whom the server takes for the leader
	Offline  string `json:"offline,omitempty"` // if declined: why its copy does not run
	// AwaitsStores is set with Offline if no other copy can run either; see controller.Copy.AwaitsStores.
	AwaitsStores bool `json:"awaits_stores,omitempty"`
	// Attempted is set if the server has declined after it began to execute the request.
	Attempted bool `json:"attempted,omitempty"`
}

// subscriptionRef names a subscription that a client may use as soon as it has a response.
type subscriptionRef struct {
	Subject string `json:"subject"`
	Queue   string `json:"queue,omitempty"`
}

// route has a client's request executed by the server that is responsible for it.
func (c *cluster) route(r *request, e *endpoint) outcome {
	if e.servedBy == anyServer || r.account == nil && !e.systemOnly || wire.NeedsNewerAPI(r.header) {
		return r.execute(e)
	}
	if err := c.awaitImport(r, e); err != nil {
		r.unavailable = err
		return r.execute(e)
	}
	f := &forwardedRequest{
		Account: r.accountName, Subject: r.subject, Header: r.header, Body: r.body, Cluster: c.clusterName(),
		Marked: r.limits != jsrights.Limits{},
	}
	if e.needsClient {
		f.Client = r.clientInfo()
	}
	var result outcome
	switch e.servedBy {
	case streamLeader:
		result, r.unavailable = c.toStreamLeader(r, f, e, r.arg(0), false)
	case metaLeader:
		result, r.unavailable = c.toMetaLeader(r, f, e)
	case placedServer:
		result, r.unavailable = c.toPlacedServer(r, f, e)
	}
	r.unavailable = f.finalError(result, r.unavailable)
	if r.unavailable != nil {
		return r.execute(e) // which puts the error into the endpoint's type of response
	}
	c.awaitInterest(r, r.accountName, result.Interest)
	return result
}

// retrier paces the attempts to reach a leader.
type retrier struct {
	clock   clock.Clock
	start   time.Time
	backoff wait.Backoff
}

func (c *cluster) newRetrier() *retrier {
	backoff := wait.Backoff{First: minRetryPause, Limit: maxRetryPause}
	return &retrier{clock: c.js.Clock, start: c.js.Clock.Now(), backoff: backoff}
}

// wait pauses before the next attempt. It returns false if the time limit has passed, or ctx has ended.
func (t *retrier) wait(ctx context.Context, limit time.Duration) bool {
	return t.clock.Now().Sub(t.start) < limit && wait.SleepOn(ctx, t.clock, t.backoff.Next())
}

// send makes one attempt. It returns an error only if the request must not be sent again.
func (c *cluster) send(
	ctx context.Context, server string, f *forwardedRequest, e *endpoint,
) (forwardedResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	response, err := c.calls.request.Call(ctx, server, f)
	unanswered := err != nil && !errors.Is(err, transport.ErrNotSent)
	if (unanswered || response.Attempted) && !e.reads() {
		f.inDoubt = true
	}
	switch {
	case err == nil:
		return response, nil
	case e.repeatable() || !unanswered:
		return forwardedResponse{Declined: true}, nil
	}
	return response, wire.ErrOutcomeUnknown
}

func (c *cluster) toMetaLeader(ctx context.Context, f *forwardedRequest, e *endpoint) (outcome, error) {
	for retry := c.newRetrier(); ; {
		if leader := c.Meta.Leader(); leader != "" {
			if response, err := c.send(ctx, leader, f, e); !response.Declined {
				return response.outcome, err
			}
		}
		if !retry.wait(ctx, c.metaLeaderWait()) {
			return outcome{}, api.ErrClusterNotAvailable
		}
	}
}

// metaLeaderWait returns how long to look for the meta leader.
func (c *cluster) metaLeaderWait() time.Duration {
	var servers []string
	for _, s := range c.Meta.Servers() {
		if !s.Observer {
			servers = append(servers, s.Name)
		}
	}
	if len(servers) == 0 { // the cluster is forming
		return leaderTimeout
	}
	return c.leaderWait(servers)
}

// leaderWait returns how long to look for the leader among some servers.
func (c *cluster) leaderWait(servers []string) time.Duration {
	if len(c.onlineOf(servers)) <= len(servers)/2 {
		return noQuorumTimeout
	}
	return leaderTimeout
}

// toStreamLeader sends a request to the leader of a stream. Only the meta leader, which is authoritative, may say that
// a stream does not exist: this server may not have heard of it yet.
func (c *cluster) toStreamLeader(
	ctx context.Context, f *forwardedRequest, e *endpoint, name string, authoritative bool,
) (outcome, error) {
	for retry := c.newRetrier(); ; {
		a := c.Meta.Lookup(f.Account, name)
		if a == nil && authoritative {
			return outcome{}, api.ErrStreamNotFound
		}
		if a == nil {
			f.Stream = meta.ID{}
			return c.toMetaLeader(ctx, f, e)
		}
		f.Stream = a.ID
		response, err := c.tryHolders(ctx, a, f, e)
		if err != nil || !response.Declined {
			return response.outcome, err
		}
		if response.AwaitsStores || response.Offline != "" && !a.Replicated() {
			return outcome{}, api.ErrStreamOfflineReason.With(response.Offline)
		}
		if c.allDown(a.Holders()) || !retry.wait(ctx, c.leaderWait(a.Holders())) {
			return c.withoutLeader(ctx, a, e)
		}
	}
}

// tryHolders asks the online servers of a stream in turn, starting with the likely leader. The response has
// AwaitsStores only if all agree, since one may not have noticed that the wait has ended.
func (c *cluster) tryHolders(
	ctx context.Context, a *meta.Assignment, f *forwardedRequest, e *endpoint,
) (response forwardedResponse, err error) {
	response.Declined = true
	next, allAwaitStores := c.knownLeader(a), true
	for untried := c.onlineOf(a.Holders()); len(untried) > 0; next = response.Leader {
		i := max(slices.Index(untried, next), 0)
		server := untried[i]
		untried = slices.Delete(untried, i, i+1)
		response, err = c.send(ctx, server, f, e)
		allAwaitStores = allAwaitStores && response.AwaitsStores
		response.AwaitsStores = allAwaitStores
		leads := !response.Declined || response.Leader == server // then the others cannot help, and one may hang
		if err != nil || leads {
			if server != c.name && a.Replicated() {
				c.leaders.Store(a.ID, server)
			}
			break
		}
	}
	return response, err
}

// knownLeader returns the server that last led a stream as far as this one knows, or "".
func (c *cluster) knownLeader(a *meta.Assignment) string {
	if l := c.localCopy(a.ID); l != nil {
		return l.LeaderName()
	}
	leader, _ := c.leaders.Load(a.ID)
	name, _ := leader.(string)
	return name
}

// withoutLeader gives up on a request. The info of a stream is still available from a follower.
func (c *cluster) withoutLeader(ctx context.Context, a *meta.Assignment, e *endpoint) (outcome, error) {
	if len(c.onlineOf(a.Holders())) == 0 {
		return outcome{}, api.ErrStreamOffline
	}
	if e.pattern == "STREAM.INFO.*" {
		if found := c.gatherStreams(ctx, []*meta.Assignment{a})[a.ID]; found.Info != nil {
			response := &api.StreamInfoResponse{StreamInfo: found.Info}
			response.Name("stream_info_response")
			return outcome{Body: wire.MustMarshal(response)}, nil
		}
	}
	return outcome{}, api.ErrClusterNotAvailable
}

func (c *cluster) findEndpoint(operation string, internal bool) *endpoint {
	if internal {
		return findIn(c.internal, operation)
	}
	return findIn(c.public, operation)
}

// execute runs a forwarded request if this server is the leader that it asks for.
func (c *cluster) execute(ctx context.Context, f *forwardedRequest) forwardedResponse {
	operation := strings.TrimPrefix(f.Subject, wire.APIPrefix)
	e := c.findEndpoint(operation, f.Internal)
	if e == nil || c.removed.Load() {
		return forwardedResponse{Declined: true}
	}
	r := &request{
		Context: ctx, js: c.js, accountName: f.Account, subject: f.Subject, args: e.args(operation),
		header: f.Header, body: f.Body, client: f.Client, origin: f.Cluster,
	}
	if f.Marked {
		r.readLimits(e)
	}
	if f.Stream != (meta.ID{}) {
		return c.executeOnStream(r, e, f.Stream)
	}
	if e.servedBy != placedServer && !c.Meta.IsLeader() {
		return forwardedResponse{Declined: true}
	}
	if e.servedBy == placedServer && c.Meta.Barrier(ctx) != nil { // it must know of each deletion that was confirmed
		return forwardedResponse{Declined: true}
	}
	if !e.systemOnly {
		r.account = c.account(ctx, f.Account)
	}
	if e.servedBy == streamLeader {
		onward := *f
		result, err := c.toStreamLeader(ctx, &onward, e, r.arg(0), true)
		err = onward.finalError(result, err)
		if err == nil {
			return forwardedResponse{outcome: result}
		}
		r.unavailable = err
	}
	result := r.execute(e)
	if result.Failed && !c.Meta.IsLeader() && e.repeatable() {
		return forwardedResponse{Declined: true, Attempted: true}
	}
	return forwardedResponse{outcome: result}
}

func (c *cluster) executeOnStream(r *request, e *endpoint, id meta.ID) forwardedResponse {
	l := c.localCopy(id)
	if l == nil {
		return forwardedResponse{Declined: true}
	}
	if e.delaysTransfer() {
		l.transfers.requests.Add(1)
		defer l.transfers.requests.Add(-1)
		if l.transfers.running.Load() {
			return l.decline()
		}
	}
	s := l.leader()
	if s == nil {
		return l.decline()
	}
	r.account = s.account
	r.target = s
	result := r.execute(e)
	if r.afterResponse != nil {
		r.afterResponse()
	}
	// A frontend that is closing has lost its consumers, so its errors and listings mean nothing.
	if result.unavailable || !s.ready.Load() && (result.Failed || result.Body == nil || e.reads()) {
		if e.repeatable() {
			response := l.decline()
			response.Attempted = true
			return response
		}
		r.unavailable = wire.ErrOutcomeUnknown
		r.target = nil
		result = r.execute(e)
	}
	return forwardedResponse{outcome: result}
}

func (l *localCopy) decline() forwardedResponse {
	response := forwardedResponse{Declined: true, Leader: l.LeaderName()}
	if err := l.Err(); errors.Is(err, controller.ErrWaiting) {
		l.Wake()
	} else if err != nil && l.leader() == nil {
		response.Offline = publicReason(err)
	}
	if l.AwaitsStores() {
		response.Offline = missingDataReason
		response.AwaitsStores = true
	}
	return response
}

// askLeader sends an internal request to the leader of a stream, and decodes a successful response.
func (c *cluster) askLeader(
	ctx context.Context, a *meta.Assignment, operation string, body any, into api.Answer,
) (outcome, error) {
	f := &forwardedRequest{Account: a.Account, Subject: operation + "." + a.Name, Internal: true}
	f.Body = wire.MustMarshal(body)
	result, err := c.toStreamLeader(ctx, f, c.findEndpoint(f.Subject, true), a.Name, true)
	if err != nil {
		return result, err
	}
	if err := json.Unmarshal(result.Body, into); err != nil {
		return result, fmt.Errorf("invalid response from the stream's leader: %w", err)
	}
	if failure := into.Head().Error; failure != nil {
		return result, failure
	}
	return result, nil
}

// awaitInterest waits until this server knows the given subscriptions of a leader. They travel on another connection
// than the response, and a client that used them too early would be told that there are no responders.
func (c *cluster) awaitInterest(ctx context.Context, account string, wanted []subscriptionRef) {
	retry := c.newRetrier()
	for _, sub := range wanted {
		for !c.js.Broker.Listens(account, sub.Subject, sub.Queue) {
			if !retry.wait(ctx, interestTimeout) {
				return
			}
		}
	}
}
