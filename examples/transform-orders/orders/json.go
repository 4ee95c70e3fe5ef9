package orders

import (
	"context"
	"encoding/json"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
)

// JSON makes transformers that reject payloads which are not valid JSON.
type JSON struct{}

var noOptions = option.NewTable()

// Describe returns the driver's name, hooks and options.
func (JSON) Describe() transform.Description {
	return transform.Description{
		Name:    "json",
		Summary: "rejects messages that are not JSON",
		Hooks:   transform.OnPublish,
		Reads:   transform.Payload,
		Options: noOptions,
	}
}

// Open has nothing to prepare.
func (JSON) Open(context.Context, *option.Settings, host.Host) (transform.Transformer, error) {
	return checker{}, nil
}

type checker struct{}

// Transform is called for every message.
func (checker) Transform(_ context.Context, batch *transform.Batch, answer *transform.Answer) error {
	for _, m := range batch.Messages {
		if json.Valid(m.Payload) {
			answer.Keep()
		} else {
			answer.Reject("not JSON")
		}
	}
	return nil
}

// Close has nothing to release.
func (checker) Close(context.Context) error { return nil }
