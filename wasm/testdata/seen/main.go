// Command seen is a transform in Go that answers with the number of messages that its instance has got.
package main

import (
	"context"
	"strconv"

	guest "github.com/trellismq/trellis/sdk/guest/go"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
)

var _ = guest.Serve(guest.Drivers{Transform: driver{}})

func main() {}

type driver struct{}

func (driver) Describe() transform.Description {
	return transform.Description{
		Name: "seen", Hooks: transform.OnPublish, Reads: transform.Payload, Writes: transform.Payload,
		State: transform.Stateful, Options: option.NewTable(),
	}
}

func (driver) Open(context.Context, *option.Settings, host.Host) (transform.Transformer, error) {
	return new(transformer), nil
}

type transformer struct{ seen [][]byte }

func (t *transformer) Transform(_ context.Context, batch *transform.Batch, answer *transform.Answer) error {
	for range batch.Messages {
		t.seen = append(t.seen, make([]byte, 1<<20)) // the memory grows
		answer.Replace(transform.Change{}.WithPayload([]byte(strconv.Itoa(len(t.seen)))))
	}
	return nil
}

func (*transformer) Close(context.Context) error { return nil }
