package webhooks_test

import (
	"bytes"
	"context"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
)

// splitter makes a part of each word.
type splitter struct{}

func (splitter) Describe() transform.Description {
	return transform.Description{
		Name: "splitter", Hooks: transform.OnDeliver, Options: option.NewTable(), Expansion: 8,
		Reads: transform.Payload, Writes: transform.Payload,
	}
}

func (s splitter) Open(context.Context, *option.Settings, host.Host) (transform.Transformer, error) {
	return s, nil
}

func (splitter) Close(context.Context) error { return nil }

func (splitter) Transform(_ context.Context, batch *transform.Batch, answer *transform.Answer) error {
	for _, m := range batch.Messages {
		var parts []transform.Change
		for word := range bytes.FieldsSeq(m.Payload) {
			parts = append(parts, transform.Change{}.WithPayload(word))
		}
		answer.Replace(parts...)
	}
	return nil
}
