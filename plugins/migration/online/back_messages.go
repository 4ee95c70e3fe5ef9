package online

import (
	"bytes"
	"context"
	"iter"
	"math"
	"strconv"
	"time"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/jetstream/archive"
	"github.com/trellismq/trellis/plugins/migration/transfer"
)

// compareMessages reads the original and the copy side by side. A message may be missing from either once it has
// expired. The error may be a [difference].
func (s *backStream) compareMessages(ctx context.Context) error {
	return s.inBulk(ctx, func() error {
		original, copied := s.openCursor(ctx, s.account.from), s.openCursor(ctx, s.account.to)
		defer original.stop()
		defer copied.stop()
		original.advance()
		copied.advance()
		for {
			switch want, got := original.at, copied.at; {
			case original.err != nil:
				return original.err
			case copied.err != nil:
				return copied.err
			case want.Seq < got.Seq && s.hasExpired(want):
				original.advance()
			case want.Seq < got.Seq:
				return differentf("it lacks message %d", want.Seq)
			case got.Seq < want.Seq && s.hasExpired(got):
				copied.advance()
			case got.Seq < want.Seq:
				return differentf("it has message %d, which Trellis has not", got.Seq)
			case want.Seq == endOfStream:
				return nil
			case !sameMessage(want, got):
				return differentf("its message %d is another one", want.Seq)
			default:
				s.back.migration.compared.add(want)
				original.advance()
				copied.advance()
			}
		}
	})
}

func sameMessage(a, b *transfer.Message) bool {
	return a.Time == b.Time && bytes.Equal(a.Subject, b.Subject) && bytes.Equal(a.Header, b.Header) &&
		bytes.Equal(a.Payload, b.Payload)
}

// hasExpired reports whether a server may have removed a message by itself.
func (s *backStream) hasExpired(m *transfer.Message) bool {
	age := time.Since(time.Unix(0, m.Time)) + expirySlack
	if m.Seq < s.firstNeeded || s.config.MaxAge > 0 && age >= s.config.MaxAge {
		return true
	}
	return s.config.AllowMsgTTL && hasOutlivedTTL(m.Header, time.Unix(0, m.Time))
}

// hasOutlivedTTL reports whether a server may find that the TTL in a message's header has passed.
func hasOutlivedTTL(block []byte, stored time.Time) bool {
	text := string(header.Get(block, ttlHeader))
	if text == "" {
		return false
	}
	if _, err := strconv.ParseUint(text, 10, 64); err == nil {
		text += "s"
	}
	ttl, err := time.ParseDuration(text)
	return err == nil && ttl > 0 && time.Since(stored)+expirySlack >= ttl
}

// endOfStream is the sequence of a cursor that has passed the last message.
const endOfStream = math.MaxUint64

// cursor steps through the messages of a snapshot, in the form that a restore gives them.
type cursor struct {
	stream *backStream
	next   func() (*archive.Item, error, bool)
	stop   func()
	at     *transfer.Message // valid until the next advance
	err    error
}

func (s *backStream) openCursor(ctx context.Context, side *client) *cursor {
	next, stop := iter.Pull2(side.snapshot(ctx, s.name, false))
	return &cursor{stream: s, next: next, stop: stop}
}

func (c *cursor) advance() {
	for {
		item, err, more := c.next()
		switch {
		case err != nil:
			c.err = err
		case !more:
			c.at = &transfer.Message{Seq: endOfStream}
		case item.Kind == archive.Message:
			c.at = c.stream.restored(item)
		default:
			continue
		}
		return
	}
}
