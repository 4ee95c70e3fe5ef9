package consumer

import (
	"context"
	"strings"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// ackPrefix returns the start of the ack subjects that the consumer sends now. A reload can change it.
func (c *Consumer) ackPrefix() string {
	if c.set.longReplies() {
		return c.longAck
	}
	return c.shortAck
}

// flowPrefix is ackPrefix for flow control.
func (c *Consumer) flowPrefix() string {
	return wire.FlowPrefix + strings.TrimPrefix(c.ackPrefix(), wire.AckPrefix)
}

// markFor returns the mark of a consumer's ack subjects. Only a mirror that can have a twin in another domain or
// account needs one, also after its promotion.
func (s *Set) markFor(config *api.ConsumerConfig) wire.Mark {
	stream := s.stream.Config()
	mayHaveTwin := stream.Mirror != nil && (stream.Mirror.External != nil || s.env.Domain != "") ||
		stream.Metadata[metakey.Promoted] != ""
	takesAcks := config.AckPolicy == api.AckExplicit || config.AckPolicy == api.AckAll
	if !takesAcks || !mayHaveTwin {
		return 0
	}
	return wire.MarkOfMirror(s.env.Domain, s.env.Account)
}

// isForTwin reports whether an acknowledgement answers a consumer of the same name, on a stream with the same messages.
func (c *Consumer) isForTwin(ackSubject []byte, m *wire.Metadata) bool {
	if m.Mark == c.mark {
		return false
	}
	isMadeUp := m.MessageTime() == 0
	namesDomain := !strings.HasPrefix(subject.View(ackSubject[len(wire.AckPrefix):]), c.shortPath)
	return !isMadeUp && !namesDomain
}

// AckSubject returns a subject that acknowledges the latest delivery of a message. No consumer of the same name in
// another domain accepts it: it has the message's time and the consumer's mark, or if the time cannot be read, the
// domain and the account.
func (c *Consumer) AckSubject(ctx context.Context, seq uint64) string {
	prefix, metadata := c.longAck, wire.Metadata{StreamSeq: seq}
	var page storage.Frame
	if _, err := c.engine.Stream().Get(ctx, &engine.Lookup{Seq: seq}, &page); err == nil {
		prefix = c.ackPrefix()
		metadata.Timestamp = uint64(page.Records[0].Time)
		metadata.Mark = c.mark
	}
	return string(metadata.Append([]byte(prefix)))
}
