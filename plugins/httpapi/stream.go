package httpapi

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nuid"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

const (
	// A pull request asks for this much, which bounds the memory of a slow reader.
	pullMessages = 256
	pullBytes    = 1 << 20
	pullExpiry   = 30 * time.Second
	heartbeat    = 2 * time.Second
	// maxRenewalTime is how soon an expired pull request must be renewed to count as one without a break.
	maxRenewalTime = 100 * time.Millisecond
	// consumerInactivity removes a consumer that its reader could not delete.
	consumerInactivity = time.Minute
	reopenDelay        = time.Second
	// maxMisses is how many consumers in a row may miss the same message.
	maxMisses = 3
)

var (
	// errConsumerLost means that a new consumer must go on after the latest message.
	errConsumerLost = errors.New("the consumer has missed a message, or is gone")
	errReplaced     = failure(http.StatusConflict,
		"the stream was created anew, or ends before that sequence; read it from the beginning")
)

func streamEvents(c *call, user *client) error {
	name, isEvents := strings.CutSuffix(c.name, "/events")
	if !isEvents {
		return errNoRoute
	}
	r, err := newStreamReader(c, user, name)
	if err != nil {
		return err
	}
	if !r.mayConsume() {
		if err := c.readBySubject(*r); !errors.Is(err, errNotBySubject) {
			return err
		}
	}
	return r.serve(c) // without the rights, the server says which one is missing
}

// streamReader reads a stream in order, through an ephemeral consumer that it replaces after a miss. With the ordered
// consumer of nats.go, a request that permissions refuse would only time out.
type streamReader struct {
	client         *client
	stream, filter string
	identity       readerIdentity
	view           *subjectView // nil if client is the user's own connection
	position
	misses int // how many consumers have missed a delivery since the latest complete message

	info     *nats.StreamInfo // the latest; nil if the user may not read it
	infoPull uint64           // the value of pulls when it was read

	// These belong to the current consumer.
	consumer  *nats.ConsumerInfo // as it was created; nil if there is none
	feed      *feed
	delivered uint64 // the consumer sequence of the latest delivery
	split     uint64 // the stream sequence of the message whose further parts are due, or 0
	pulls     uint64
	pulledAt  time.Time
	requested int // messages, by the latest pull
	received  int // of those
}

func newStreamReader(c *call, user *client, stream string) (*streamReader, error) {
	r := &streamReader{client: user, stream: stream, filter: c.query.Get("subject")}
	if !validName(stream) {
		return nil, failure(http.StatusBadRequest, "the stream name %q is invalid", stream)
	}
	if err := c.checkPattern(strings.TrimSuffix(stream+"."+r.filter, ".")); err != nil {
		return nil, err
	}
	grant := user.grant()
	r.identity = readerIdentity{account: grant.Account, user: grant.User, domain: user.domain}
	r.identity.stream = strings.Clone(stream) // it is kept for longer than the request
	var err error
	r.position, err = parsePosition(c.lastEventID(), c.query.Get("after"))
	return r, err
}

// serve returns an error only before it has begun the response.
func (r *streamReader) serve(c *call) error {
	defer r.close()
	r.reachedAt = c.departures.reachedAt(r.identity, r.after)
	if err := r.open(c.context()); err != nil {
		return err
	}
	events := c.beginEvents()
	err := r.copyTo(events)
	c.departures.note(r.identity, r.position)
	events.end(err)
	return nil
}

func (r *streamReader) createOperation(consumer string) string {
	return strings.TrimSuffix("CONSUMER.CREATE."+r.stream+"."+consumer+"."+r.filter, ".")
}

func (r *streamReader) pullOperation(consumer string) string {
	return "CONSUMER.MSG.NEXT." + r.stream + "." + consumer
}

// open creates a consumer that begins at the reader's position, and sends its first pull request.
func (r *streamReader) open(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, defaultTimeout, errTimeout)
	defer cancel()
	if err := r.checkStream(ctx); err != nil {
		return err
	}
	if err := r.createAtPosition(ctx); err != nil {
		return err
	}
	r.delivered = 0
	r.split = 0
	f, err := r.client.openFeed(ctx, r.client.newInboxPattern(), "")
	if err != nil {
		return err
	}
	r.feed = f
	return r.pull(ctx, pullMessages, pullBytes)
}

// createAtPosition creates the consumer. If the stream may have been replaced, the consumer starts at the time of the
// position, where announceNewStream finds out.
func (r *streamReader) createAtPosition(ctx context.Context) error {
	if !r.mayBeInAnotherStream() {
		return r.createConsumer(ctx, r.consumerConfig())
	}
	byTime := r.consumerConfig()
	byTime.DeliverPolicy = nats.DeliverByStartTimePolicy
	byTime.OptStartSeq = 0
	byTime.OptStartTime = new(r.reachedAt.Add(time.Nanosecond).UTC())
	if err := r.createConsumer(ctx, byTime); err != nil || r.consumer.Delivered.Stream <= r.after {
		return err
	}
	r.close() // it would skip the later messages that are not younger than the position
	return r.createConsumer(ctx, r.consumerConfig())
}

func (r *streamReader) createConsumer(ctx context.Context, config nats.ConsumerConfig) error {
	body := map[string]any{"stream_name": r.stream, "config": &config}
	created := new(nats.ConsumerInfo)
	err := r.client.callAPI(ctx, r.createOperation(config.Name), body, created)
	if err != nil && problemOf(err).ErrCode == api.ErrConsumerReplicasShouldMatchStream.Code {
		config.Replicas = 0 // as many as the stream, whose info the user may have no right to read
		err = r.client.callAPI(ctx, r.createOperation(config.Name), body, created)
	}
	if err != nil {
		return err
	}
	r.consumer = created
	return nil
}

func (r *streamReader) consumerConfig() nats.ConsumerConfig {
	config := nats.ConsumerConfig{
		Name: nuid.Next(), FilterSubject: r.filter, DeliverPolicy: nats.DeliverNewPolicy,
		AckPolicy: nats.AckNonePolicy, MaxDeliver: 1, Replicas: 1, MemoryStorage: true,
	}
	if r.anchor != atEnd {
		config.DeliverPolicy = nats.DeliverByStartSequencePolicy
		config.OptStartSeq = r.after + 1
	}
	if r.info != nil { // otherwise the stream's limit is unknown, and only the server's default is safe
		limit := r.info.Config.ConsumerLimits.InactiveThreshold
		config.InactiveThreshold = min(cmp.Or(limit, consumerInactivity), consumerInactivity)
	}
	return config
}

// checkStream reads the stream's info, if the user may. It fails if the reader's position is that of another stream of
// the same name.
func (r *streamReader) checkStream(ctx context.Context) error {
	operation := "STREAM.INFO." + r.stream
	if !r.mayCall(operation) {
		r.info = nil
		return nil
	}
	info := new(nats.StreamInfo)
	err := r.client.callAPI(ctx, operation, nil, info)
	if r.view != nil {
		err = r.view.admit(r.stream, info, err)
	} else if hasStatus(err, http.StatusForbidden) {
		r.info = nil
		return nil
	}
	if err != nil {
		return err
	}
	recreated := r.info != nil && !r.info.Created.Equal(info.Created)
	switch {
	case !hasLeader(info):
		return failure(http.StatusServiceUnavailable, "the stream %q has no leader", r.stream)
	case recreated, r.after > info.State.LastSeq:
		return errReplaced
	}
	r.info = info
	r.infoPull = r.pulls
	return nil
}

// hasLeader reports whether an info is the leader's. Any other may be old.
func hasLeader(info *nats.StreamInfo) bool { return info.Cluster == nil || info.Cluster.Leader != "" }

// refreshInfo reads the stream's info again, unless it was read during this pull and already counts the sequence.
func (r *streamReader) refreshInfo(ctx context.Context, sequence uint64) error {
	if r.info == nil || (r.infoPull == r.pulls && sequence <= r.info.State.LastSeq) {
		return nil
	}
	ctx, cancel := context.WithTimeoutCause(ctx, defaultTimeout, errTimeout)
	defer cancel()
	err := r.checkStream(ctx)
	if isOutage(err) {
		return errConsumerLost
	}
	return err
}

// close deletes the consumer, if it can. Otherwise its inactivity does.
func (r *streamReader) close() {
	if r.feed != nil {
		r.feed.close()
		r.feed = nil
	}
	if r.consumer == nil {
		return
	}
	operation := "CONSUMER.DELETE." + r.stream + "." + r.consumer.Name
	r.consumer = nil
	if r.mayCall(operation) {
		ctx, cancel := context.WithTimeout(context.Background(), reopenDelay)
		defer cancel()
		_ = r.client.callAPI(ctx, operation, nil, new(struct{}))
	}
}

// pull asks for more messages. bytes is 0 for no limit.
func (r *streamReader) pull(ctx context.Context, messages, bytes int) error {
	if limit := r.consumer.Config.MaxRequestBatch; limit > 0 { // the server's max_request_batch
		messages = min(messages, limit)
	}
	r.pulls++
	r.pulledAt = time.Now()
	r.requested = messages
	r.received = 0
	body := map[string]any{"batch": messages, "max_bytes": bytes, "expires": pullExpiry, "idle_heartbeat": heartbeat}
	return r.client.publish(ctx, &nats.Msg{
		Subject: api.Subject(r.client.domain, r.pullOperation(r.consumer.Name)),
		Reply:   replySubject(r.feed.subject, r.pulls), Data: encode(body),
	})
}

// copyTo sends the messages as events, and returns why it cannot go on.
func (r *streamReader) copyTo(events *eventStream) error {
	r.announceStart(events)
	for {
		m, err := events.next(r.feed, 3*heartbeat)
		if err == nil {
			err = r.handle(events, m)
		}
		if errors.Is(err, errSilent) || errors.Is(err, errConsumerLost) {
			err = r.reopen(events)
		}
		if err != nil {
			return err
		}
	}
}

// reopen replaces the consumer. It waits for a stream that is unavailable.
func (r *streamReader) reopen(events *eventStream) error {
	for {
		events.sendKeepAlive()
		r.close()
		if !sleep(events.ctx, reopenDelay) {
			return context.Cause(events.ctx)
		}
		err := r.open(events.ctx)
		if err == nil {
			r.announceStart(events)
		}
		if !isOutage(err) || r.client.alive.Err() != nil {
			return err
		}
	}
}

func (r *streamReader) handle(events *eventStream, m *nats.Msg) error {
	meta, err := m.Metadata()
	if err != nil {
		return r.handleStatus(events, m)
	}
	if !r.isNext(meta.Sequence) {
		return r.noteMiss()
	}
	if err := r.recheck(events.ctx, meta.Sequence.Stream); err != nil {
		return err
	}
	if r.split == 0 {
		r.announceNewStream(events, meta.Sequence.Stream)
		if err := r.advanceTo(events, meta.Sequence.Stream, meta.NumPending); err != nil {
			return err
		}
	}
	r.delivered = meta.Sequence.Consumer
	continued := isContinued(m.Reply)
	err = r.show(events.ctx, m, func(parts []*nats.Msg) { sendParts(events, parts, meta, continued) })
	if err != nil {
		return err
	}
	if continued {
		r.split = meta.Sequence.Stream
		return nil
	}
	r.anchor = atSequence
	r.after = meta.Sequence.Stream
	r.reachedAt = meta.Timestamp
	r.misses = 0
	r.split = 0
	r.received++
	if r.received < r.requested {
		return nil
	}
	return r.pullAfterBreak(events, pullMessages, pullBytes)
}

// sendParts sends the events of a delivery. Only a message's last part has an ID, so that a caller who resumes after an
// earlier one gets all parts again.
func sendParts(events *eventStream, parts []*nats.Msg, meta *nats.MsgMetadata, continued bool) {
	for i, part := range parts {
		e := eventOf(part)
		e.Sequence = meta.Sequence.Stream
		e.Time = meta.Timestamp.UTC()
		if continued || i < len(parts)-1 {
			events.send(0, e)
		} else {
			events.send(e.Sequence, e)
		}
	}
}

// noteMiss returns errConsumerLost, unless new consumers do not help.
func (r *streamReader) noteMiss() error {
	r.misses++
	if r.misses < maxMisses {
		return errConsumerLost
	}
	return failure(http.StatusBadGateway,
		"the message after sequence %d cannot be delivered, probably because a transform fails on it", r.after)
}

// isNext reports whether a delivery follows the latest one. The parts of a message may share a consumer sequence.
func (r *streamReader) isNext(s nats.SequencePair) bool {
	if r.split == 0 {
		return s.Consumer == r.delivered+1
	}
	return s.Stream == r.split && s.Consumer <= r.delivered+1
}

func (r *streamReader) handleStatus(events *eventStream, m *nats.Msg) error {
	ctx := events.ctx
	code, text := statusOf(m)
	text = strings.ToLower(text)
	exceedsBytes := code == "409" && strings.Contains(text, "exceeds maxbytes")
	switch {
	case m.Subject != replySubject(r.feed.subject, r.pulls): // an earlier pull's end
		return nil
	case code == "100":
		if err := r.recheck(ctx, 0); err != nil {
			return err
		}
		return r.handleHeartbeat(events, m)
	case exceedsBytes && r.received == 0:
		return r.pullAfterBreak(events, 1, 0)
	case code == "408" && time.Since(r.pulledAt) < pullExpiry+maxRenewalTime:
		return r.pull(ctx, pullMessages, pullBytes)
	case exceedsBytes, code == "404", code == "408", strings.Contains(text, "batch completed"):
		return r.pullAfterBreak(events, pullMessages, pullBytes)
	case code == "403", strings.Contains(text, "exceeded maxrequest"):
		return failure(http.StatusForbidden, "the pull request was refused: %s", text)
	}
	return errConsumerLost
}

// isContinued reports whether a delivery is a part of a split message that other parts follow. The count of pending
// messages in its reply subject then has a leading zero.
func isContinued(reply string) bool {
	const shortForm, pendingInShort, pendingInLong = 9, 8, 10
	tokens := strings.Split(reply, ".")
	at := pendingInLong
	if len(tokens) == shortForm {
		at = pendingInShort
	}
	return at < len(tokens) && len(tokens[at]) > 1 && tokens[at][0] == '0'
}
