package driver

import (
	"context"
	"encoding/json"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
)

// Tenant puts the name of the account before subjects, and redacts the number of a card.
type Tenant struct{}

var none = option.NewTable()

// Describe tells what the driver is.
func (Tenant) Describe() transform.Description {
	return transform.Description{
		Name: "tenant", Summary: "orders of a tenant", Options: none, Hooks: transform.OnPublish,
		Reads: transform.Subject | transform.Payload | transform.Account, Writes: transform.Subject | transform.Payload,
	}
}

// Open has nothing to prepare.
func (Tenant) Open(context.Context, *option.Settings, host.Host) (transform.Transformer, error) {
	return tenant{}, nil
}

type tenant struct{}

// Transform rejects what is no JSON object.
func (tenant) Transform(_ context.Context, batch *transform.Batch, answer *transform.Answer) error {
	for _, m := range batch.Messages {
		var order map[string]any
		if json.Unmarshal(m.Payload, &order) != nil {
			answer.Reject("no JSON object")
			continue
		}
		if _, paid := order["card"]; paid {
			order["card"] = "redacted"
		}
		payload, err := json.Marshal(order)
		if err != nil {
			return err
		}
		answer.Replace(transform.Change{}.WithSubject([]byte(batch.Account + "." + string(m.Subject))).WithPayload(payload))
	}
	return nil
}

// Close has nothing to release.
func (tenant) Close(context.Context) error { return nil }
