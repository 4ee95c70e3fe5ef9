package channel

import (
	"context"
	"fmt"

	"github.com/trellismq/trellis/core/delivery/origin"
	"github.com/trellismq/trellis/plugins/streaming/store"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/transform"
)

// Transforms runs the transforms of the streaming server's account. The subject of a message is its channel.
type Transforms interface {
	// Applies reports whether a transform at a hook selects a channel. It does not block.
	Applies(hook transform.Hooks, channel []byte) bool
	// Run calls result for each message in order, unless it returns an error. On deliver, it ends early if the results
	// are large. It may block. connections has the ID of the NATS connection that published each message, or is nil.
	Run(
		ctx context.Context, hook transform.Hooks, batch []transform.Message, connections []uint64,
		result func(n int, r Transformed),
	) error
}

// Transformed is what the transforms at a hook have made of one message.
type Transformed struct {
	// Messages are valid only during the call that receives them. There are none if the message was dropped.
	Messages []transform.Message
	// Refusal, if set, says why the message or a part of it was rejected.
	Refusal error
	// Failed means that a transform gave no result, so that another attempt may succeed.
	Failed bool
}

// transformsDeliveries reports whether the channel's messages must pass the deliver transforms.
func (c *Channel) transformsDeliveries() bool {
	return c.transforms != nil && c.transforms.Applies(transform.OnDeliver, []byte(c.name))
}

// isCopy reports whether transforms may select a record of a bridged stream by the subject that it was copied from.
func isCopy(r storage.Record) bool { return origin.Present(r.Header) }

// addTransformed fills a page with what the deliver transforms make of records. Those that are dropped or rejected are
// left out, like messages that a limit has removed. The page ends before a record on which a transform fails, and the
// error is returned if that is the first.
func (d *deliverer) addTransformed(ctx context.Context, p *page, records []storage.Record) error {
	name, batch := []byte(d.name), make([]transform.Message, len(records))
	for i := range records {
		batch[i] = transform.Message{Subject: name, Reply: store.Reply(records[i].Header), Payload: records[i].Payload}
		batch[i].Header = origin.Keep(records[i].Header, nil)
	}
	var failure error
	err := d.transforms.Run(ctx, transform.OnDeliver, batch, nil, func(n int, result Transformed) {
		if failure != nil {
			return
		}
		if result.Failed {
			failure = fmt.Errorf("sequence %d: %w", records[n].Seq, result.Refusal)
			return
		}
		if result.Refusal == nil {
			p.addParts(d.name, records[n].Seq, records[n].Time, result.Messages)
		}
		p.last = records[n].Seq
	})
	if err == nil && p.last == 0 {
		return failure
	}
	return err
}
