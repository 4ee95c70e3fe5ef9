package transform_test

import (
	"bytes"
	"context"
	"fmt"
	"log"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
)

// Shout is a driver that writes payloads in upper case, and rejects empty ones.
type Shout struct{}

func (Shout) Describe() transform.Description {
	return transform.Description{
		Name: "shout", Summary: "payloads in upper case", Hooks: transform.OnPublish,
		Reads: transform.Payload, Writes: transform.Payload, // other parts arrive empty, and must not change
	}
}

func (Shout) Open(context.Context, *option.Settings, host.Host) (transform.Transformer, error) {
	return shout{}, nil
}

type shout struct{}

// Transform gives each message exactly one result, in order.
func (shout) Transform(_ context.Context, batch *transform.Batch, answer *transform.Answer) error {
	for _, m := range batch.Messages {
		if len(m.Payload) == 0 {
			answer.Reject("empty payload")
			continue
		}
		answer.Replace(transform.Change{}.WithPayload(bytes.ToUpper(m.Payload)))
	}
	return nil
}

func (shout) Close(context.Context) error { return nil }

// A complete transform, called as the broker calls it.
func Example() {
	ctx := context.Background()
	var driver transform.Driver = Shout{}
	transformer, err := driver.Open(ctx, nil, nil)
	if err != nil {
		log.Fatal(err)
	}
	defer transformer.Close(ctx)

	batch := transform.Batch{Hook: transform.OnPublish, Messages: []transform.Message{{Payload: []byte("tea")}, {}}}
	var answer transform.Answer
	if err := transformer.Transform(ctx, &batch, &answer); err != nil {
		log.Fatal(err)
	}
	first, second := answer.Result(0, 0), answer.Result(1, 0)
	fmt.Printf("%s: %s\n", first.Verdict, first.Message(0, batch.Messages[0]).Payload)
	fmt.Printf("%s: %s\n", second.Verdict, second.Reason())
	// Output:
	// replaced: TEA
	// rejected: empty payload
}
