package httpapi

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nuid"
)

const (
	// A pull request asks for this much, which bounds the memory of a slow reader.
	pullMessages = 256
	pullBytes    = 1 << 20
	pullExpiry   = 30 * time.Second
	heartbeat    = 2 * time.Second
	// consumerInactivity removes a consumer that its reader could not delete.
	consumerInactivity = time.Minute
	reopenDelay        = time.Second
	// maxGaps is how many consumers in a row may miss the same message.
	maxGaps = 3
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
	defer r.close()
	if err := r.open(c.r.Context()); err != nil {
		return err
	}
	events := c.beginEvents()
	err = r.copyTo(events)
	if errors.Is(err, errReplaced) {
		events.write([]byte("id: 0\n")) // so that an EventSource begins again
	}
	events.end(err)
	return nil
}

// streamReader reads a stream in order, through an ephemeral consumer that it replaces after a gap. With the ordered
// consumer of nats.go, a request that permissions refuse would only time out.
type streamReader struct {
	client         *client
	stream, filter string
	after          uint64    // the stream sequence of the latest complete message
	gaps           int       // that consumers have met since that message
	created        time.Time // of the stream; zero if it is unknown

	// These belong to the current consumer.
	consumer  string // empty if there is none
	feed      *feed
	delivered uint64 // the consumer sequence of the latest delivery
	split     uint64 // the stream sequence of the message whose further parts are due, or 0
	pulls     uint64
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
	if text := cmp.Or(c.r.Header.Get("Last-Event-ID"), c.query.Get("after")); text != "" {
		var err error
		r.after, err = strconv.ParseUint(text, 10, 63)
		if err != nil {
			return nil, failure(http.StatusBadRequest, "Last-Event-ID and after take a sequence, got %q", text)
		}
	}
	return r, nil
}

// open creates a consumer that begins after the latest message, and sends its first pull request.
func (r *streamReader) open(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, defaultTimeout, errTimeout)
	defer cancel()
	inactivity, err := r.checkStream(ctx)
	if err != nil {
		return err
	}
	name := nuid.Next()
	config := nats.ConsumerConfig{
		Name: name, FilterSubject: r.filter, DeliverPolicy: nats.DeliverByStartSequencePolicy, OptStartSeq: r.after + 1,
		AckPolicy: nats.AckNonePolicy, MaxDeliver: 1, Replicas: 1, MemoryStorage: true,
		InactiveThreshold: inactivity,
	}
	operation := strings.TrimSuffix("CONSUMER.CREATE."+r.stream+"."+name+"."+r.filter, ".")
	body := map[string]any{"stream_name": r.stream, "config": config}
	if err := r.client.callAPI(ctx, operation, body, new(struct{})); err != nil {
		return err
	}
	r.consumer = name
	r.delivered = 0
	r.split = 0
	f, err := r.client.openFeed(ctx, r.client.newInboxPattern(), "")
	if err != nil {
		return err
	}
	r.feed = f
	return r.pull(ctx, pullMessages, pullBytes)
}

// checkStream fails if the reader's position is that of another stream of the same name. It returns the inactivity to
// ask for, which is 0 for the server's default if the user may not read the stream's info.
func (r *streamReader) checkStream(ctx context.Context) (inactivity time.Duration, _ error) {
	var info nats.StreamInfo
	err := r.client.callAPI(ctx, "STREAM.INFO."+r.stream, nil, &info)
	if hasStatus(err, http.StatusForbidden) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	recreated := !r.created.IsZero() && !r.created.Equal(info.Created)
	hasLeader := info.Cluster == nil || info.Cluster.Leader != "" // otherwise the state may be old
	switch {
	case !hasLeader:
		return 0, failure(http.StatusServiceUnavailable, "the stream %q has no leader", r.stream)
	case recreated, r.after > info.State.LastSeq:
		return 0, errReplaced
	}
	r.created = info.Created
	return min(cmp.Or(info.Config.ConsumerLimits.InactiveThreshold, consumerInactivity), consumerInactivity), nil
}

// close deletes the consumer, if it can. Otherwise its inactivity does.
func (r *streamReader) close() {
	if r.feed != nil {
		r.feed.close()
		r.feed = nil
	}
	if r.consumer != "" {
		ctx, cancel := context.WithTimeout(context.Background(), reopenDelay)
		defer cancel()
		_ = r.client.callAPI(ctx, "CONSUMER.DELETE."+r.stream+"."+r.consumer, nil, new(struct{}))
		r.consumer = ""
	}
}

// pull asks for more messages. bytes is 0 for no limit.
func (r *streamReader) pull(ctx context.Context, messages, bytes int) error {
	r.pulls++
	r.requested = messages
	r.received = 0
	body := map[string]any{"batch": messages, "max_bytes": bytes, "expires": pullExpiry, "idle_heartbeat": heartbeat}
	return r.client.publish(ctx, &nats.Msg{
		Subject: r.client.apiSubject("CONSUMER.MSG.NEXT." + r.stream + "." + r.consumer),
		Reply:   replySubject(r.feed.subject, r.pulls), Data: encode(body),
	})
}

// copyTo sends the messages as events, and returns why it cannot go on.
func (r *streamReader) copyTo(events *eventStream) error {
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
		outage := err != nil && problemOf(err).Status >= http.StatusInternalServerError
		if !outage || r.client.alive.Err() != nil {
			return err
		}
	}
}

func (r *streamReader) handle(events *eventStream, m *nats.Msg) error {
	meta, err := m.Metadata()
	if err != nil {
		return r.handleStatus(events.ctx, m)
	}
	if !r.isNext(meta.Sequence) {
		return r.noteGap()
	}
	r.delivered = meta.Sequence.Consumer
	e := eventOf(m)
	e.Sequence = meta.Sequence.Stream
	e.Time = meta.Timestamp.UTC()
	if isContinued(m.Reply) {
		r.split = e.Sequence
		events.send(0, e) // without an ID, a caller who resumes here gets all parts again
		return nil
	}
	events.send(e.Sequence, e)
	r.after = e.Sequence
	r.gaps = 0
	r.split = 0
	r.received++
	if r.received < r.requested {
		return nil
	}
	return r.pull(events.ctx, pullMessages, pullBytes)
}

// noteGap returns errConsumerLost, unless new consumers do not help.
func (r *streamReader) noteGap() error {
	r.gaps++
	if r.gaps < maxGaps {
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

func (r *streamReader) handleStatus(ctx context.Context, m *nats.Msg) error {
	code, text := statusOf(m)
	text = strings.ToLower(text)
	exceedsBytes := code == "409" && strings.Contains(text, "exceeds maxbytes")
	switch {
	case m.Subject != replySubject(r.feed.subject, r.pulls), code == "100": // an earlier pull's end, or a heartbeat
		return nil
	case exceedsBytes && r.received == 0:
		return r.pull(ctx, 1, 0)
	case exceedsBytes, code == "404", code == "408", strings.Contains(text, "batch completed"):
		return r.pull(ctx, pullMessages, pullBytes)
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
