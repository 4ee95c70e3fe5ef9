package online

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/migration/transfer"
)

const (
	// From this many messages or bytes on, a read is worth a consumer and a connection, and counts as a bulk read.
	bulkMessages = 200
	bulkBytes    = 1 << 20
	// getsPerAttempt is how many messages are read singly before a consumer is tried again.
	getsPerAttempt = 20_000
	// At most this many gets, and about this many bytes, are outstanding for a stream.
	maxGets     = 64
	maxGetBytes = 2 << 20
	// The settings of the direct consumer.
	readerHeartbeat = 500 * time.Millisecond
	readerLinger    = 2 * time.Second
)

// reader reads a range of a stream's messages in order, and changes nothing in the stream.
type reader struct {
	from       *client
	stream     *streamInfo
	next, last uint64
	// take receives each message, which is valid only during the call.
	take     func(*transfer.Message) error
	rejected error // what take has returned
}

// averageSize returns the bytes of a typical message.
func (r *reader) averageSize() uint64 {
	return r.stream.State.Bytes/max(r.stream.State.Messages, 1) + 1
}

// isBulk reports whether much is left to read.
func (r *reader) isBulk() bool {
	left := min(r.last+1-min(r.next, r.last+1), r.stream.State.Messages)
	return left >= bulkMessages || left > 2 && left*r.averageSize() >= bulkBytes
}

func (r *reader) run(ctx context.Context) error {
	for r.next <= r.last {
		if r.stream.config.Retention == api.LimitsRetention && r.isBulk() {
			before := r.next
			// Whatever keeps a consumer from working, such as max_consumers, gets either work or name the cause.
			err := r.consume(ctx)
			if r.rejected != nil {
				return r.rejected
			}
			if err != nil && r.next > before {
				continue
			}
		}
		if err := r.get(ctx); err != nil {
			return err
		}
	}
	return nil
}

// deliver passes on a message, unless it lies outside what is left of the range.
func (r *reader) deliver(m *transfer.Message) error {
	if m.Seq < r.next {
		return nil
	}
	r.next = min(m.Seq, r.last) + 1
	if m.Seq <= r.last {
		r.rejected = r.take(m)
	}
	return r.rejected
}

// get reads with rounds of concurrent requests, each for the first message from some sequence on. Requests within a gap
// get the same message, so a round has only a few times as many requests as the last one had messages.
func (r *reader) get(ctx context.Context) error {
	width, largest := min(4, maxGetBytes/r.averageSize()), 1
	for count := 0; r.next <= r.last && count < getsPerAttempt; {
		found, errs := r.getRound(ctx, min(max(width, 1), r.last-r.next+1), max(uint64(largest), r.averageSize()))
		distinct := uint64(0)
		largest = 1
		for i, m := range found {
			if errors.Is(errs[i], api.ErrNoMessageFound) {
				r.next = r.last + 1
				return nil
			}
			if errs[i] != nil {
				return errs[i]
			}
			largest = max(largest, m.Size())
			if m.Seq < r.next {
				continue
			}
			distinct++
			if m.Seq <= r.last && bytes.ContainsRune(m.Subject, utf8.RuneError) {
				if err := r.restoreSubject(ctx, m); err != nil {
					return err
				}
			}
			if err := r.deliver(m); err != nil {
				return err
			}
		}
		count += len(found)
		width = min(4*distinct, maxGets, uint64(maxGetBytes/largest))
	}
	return nil
}

func (r *reader) getRound(ctx context.Context, width, size uint64) ([]*transfer.Message, []error) {
	found, errs := make([]*transfer.Message, width), make([]error, width)
	var requests sync.WaitGroup
	for i := range width {
		requests.Go(func() {
			request := map[string]any{"seq": r.next + i, "next_by_subj": ">"}
			found[i], errs[i] = r.from.message(ctx, r.stream.config.Name, size, request)
		})
	}
	requests.Wait()
	return found, errs
}

// message sends STREAM.MSG.GET, which only the stream's leader answers. size is about that of the message.
func (c *client) message(ctx context.Context, stream string, size uint64, request any) (*transfer.Message, error) {
	var response api.MsgGetResponse
	if err := c.callLarge(ctx, size, "STREAM.MSG.GET."+stream, request, &response); err != nil {
		return nil, err
	}
	m := response.Message
	if m == nil {
		return nil, &requestError{c.side, "STREAM.MSG.GET." + stream, errors.New("the response has no message")}
	}
	return &transfer.Message{
		Seq: m.Seq, Time: m.Time.UnixNano(), Subject: []byte(m.Subject), Header: m.Header, Payload: m.Data,
	}, nil
}

// consume reads through a consumer until the range ends, or the consumer has nothing more.
func (r *reader) consume(ctx context.Context) error {
	conn, err := dialPush(ctx, r.from.conn)
	if err != nil {
		return err
	}
	defer conn.close()
	name, inbox := r.stream.config.Name, r.from.conn.NewInbox()
	consumer, err := r.createConsumer(ctx, inbox)
	if err != nil {
		return err
	}
	// Without a subscriber it ends by itself, so a failure of this request does not matter.
	defer func() { _ = r.from.conn.Publish(apiPrefix+"CONSUMER.DELETE."+name+"."+consumer, nil) }()
	// Nothing is delivered before the subscription, so a work queue that has just taken the name is safe.
	current, err := r.from.info(ctx, name)
	if err != nil {
		return err
	}
	if current.config.Retention != api.LimitsRetention {
		return errors.New("the retention policy has changed")
	}
	return conn.receive(inbox, func(m *transfer.Message) (more bool, err error) {
		err = r.deliver(m)
		return r.next <= r.last, err
	})
}

// createConsumer creates a direct consumer, which lives on the stream's leader and is not listed.
func (r *reader) createConsumer(ctx context.Context, inbox string) (name string, err error) {
	linger := readerLinger
	if limit := r.stream.config.ConsumerLimits.InactiveThreshold; limit > 0 {
		linger = min(linger, limit)
	}
	request := api.ConsumerCreateRequest{Stream: r.stream.config.Name, Config: api.ConsumerConfig{
		Description: "trellis migrate", Direct: true, DeliverSubject: inbox, AckPolicy: api.AckNone,
		DeliverPolicy: api.DeliverByStartSequence, StartSequence: r.next,
		FlowControl: true, IdleHeartbeat: readerHeartbeat, InactiveThreshold: linger, MemoryStorage: true,
	}}
	var response struct {
		api.Response
		Name string `json:"name"`
	}
	body := map[string]any{"stream_name": request.Stream, "config": &request.Config}
	err = r.from.call(ctx, "CONSUMER.CREATE."+request.Stream, body, &response)
	return response.Name, err
}
