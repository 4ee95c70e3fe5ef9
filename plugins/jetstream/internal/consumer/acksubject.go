package consumer

import (
	"context"

	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// AckSubject returns a subject that acknowledges the latest delivery of a message. No consumer of the same name in
// another domain accepts it: it has the message's time, or if that cannot be read, the domain and the account.
func (c *Consumer) AckSubject(ctx context.Context, seq uint64) string {
	prefix, metadata := wire.AckPrefix+c.longPath, wire.Metadata{StreamSeq: seq}
	var page storage.Frame
	if _, err := c.engine.Stream().Get(ctx, &engine.Lookup{Seq: seq}, &page); err == nil {
		prefix = c.ackPrefix
		metadata.Timestamp = uint64(page.Records[0].Time)
	}
	return string(metadata.Append([]byte(prefix)))
}
