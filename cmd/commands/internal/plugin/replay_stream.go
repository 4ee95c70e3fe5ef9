package plugin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/plugins/host/jsclient/refusal"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

const (
	// maxReadAhead is the most requests for stored messages that are under way at once.
	maxReadAhead = 64
	// streamTimeout limits each request to JetStream.
	streamTimeout = 10 * time.Second
)

// storedMessage is a message of a stream.
type storedMessage struct {
	Sequence uint64 `json:"seq"`
	Subject  string `json:"subject"`
	Header   []byte `json:"hdrs"`
	Payload  []byte `json:"data"`
}

// streamReader reads the messages that a stream has when it is opened. It asks for them by sequence, because a
// consumer is refused on a work queue, and counts as interest.
type streamReader struct {
	conn       *nats.Conn
	subjectOf  func(operation string) string
	watchers   refusal.Watchers
	stream     string
	next, last uint64
	readAhead  int
}

// openStream returns a reader that begins at a sequence, or at the first message after it. It takes over the
// connection's error handler.
func openStream(
	ctx context.Context, conn *nats.Conn, subjectOf func(operation string) string, stream string, from uint64,
) (*streamReader, error) {
	if stream == "" || strings.ContainsAny(stream, ".*> \t\r\n") {
		return nil, usage.Errorf("%q is not a valid stream name", stream)
	}
	r := &streamReader{conn: conn, subjectOf: subjectOf, stream: stream, readAhead: 1}
	conn.SetErrorHandler(r.watchers.Report)
	var info struct {
		State struct {
			First uint64 `json:"first_seq"`
			Last  uint64 `json:"last_seq"`
		}
	}
	if err := r.request(ctx, "INFO", nil, &info); err != nil {
		return nil, err
	}
	r.next, r.last = max(from, info.State.First, 1), info.State.Last
	return r, nil
}

func (r *streamReader) done() bool { return r.next > r.last }

// read returns the next messages in order, possibly none. Each request gets the first message at or after a sequence,
// so a gap yields duplicates, and fewer requests are then sent at once.
func (r *streamReader) read(ctx context.Context) ([]storedMessage, error) {
	n := min(uint64(r.readAhead), r.last-r.next+1)
	messages, errs := make([]storedMessage, n), make([]error, n)
	var requests sync.WaitGroup
	for i := range n {
		requests.Go(func() { messages[i], errs[i] = r.get(ctx, r.next+i) })
	}
	requests.Wait()
	if err := cmp.Or(errs...); err != nil {
		return nil, err
	}
	bySequence := func(a, b storedMessage) int { return cmp.Compare(a.Sequence, b.Sequence) }
	slices.SortFunc(messages, bySequence)
	r.next = max(r.next+n, messages[n-1].Sequence+1)
	messages = slices.CompactFunc(messages, func(a, b storedMessage) bool { return bySequence(a, b) == 0 })
	messages = slices.DeleteFunc(messages, func(m storedMessage) bool { return m.Sequence == 0 || m.Sequence > r.last })
	r.readAhead = min(2*len(messages), maxReadAhead)
	if len(messages) == 0 {
		r.readAhead = maxReadAhead
	}
	return messages, nil
}

// get returns the first message at or after a sequence, or the zero message.
func (r *streamReader) get(ctx context.Context, sequence uint64) (storedMessage, error) {
	var response struct{ Message storedMessage }
	err := r.request(ctx, "MSG.GET", fmt.Appendf(nil, `{"seq":%d,"next_by_subj":">"}`, sequence), &response)
	if errors.Is(err, api.ErrNoMessageFound) {
		err = nil
	}
	return response.Message, err
}

func (r *streamReader) request(ctx context.Context, verb string, body []byte, response any) error {
	ctx, cancel := context.WithTimeout(ctx, streamTimeout)
	defer cancel()
	request := &nats.Msg{Subject: r.subjectOf("STREAM." + verb + "." + r.stream), Data: body}
	m, err := r.watchers.Request(ctx, r.conn, request, func(err error) error {
		if errors.Is(err, nats.ErrPermissionViolation) {
			return err
		}
		return nil
	})
	switch {
	case errors.Is(err, nats.ErrNoResponders):
		err = errors.New("JetStream is not enabled for the user's account")
	case err != nil:
	case m.Header.Get("Status") != "":
		err = fmt.Errorf("status %s %s", m.Header.Get("Status"), m.Header.Get("Description"))
	default:
		err = api.DecodeResponse(m.Data, response)
	}
	if err != nil {
		return fmt.Errorf("reading stream %s: %w", r.stream, err)
	}
	return nil
}
