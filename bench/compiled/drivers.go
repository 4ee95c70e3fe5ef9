//go:build ignore

// The transforms that the transform suite compares with. They use encoding/json, as a user's own would. This file is
// built with main.go or guest.go in the module of trellis, whose packages this one does not know.
package main

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
)

// driver answers each message with a function.
type driver struct {
	name   string
	answer func(payload []byte, answer *transform.Answer) error
}

func (d driver) Describe() transform.Description {
	return transform.Description{
		Name: d.name, Summary: "a reference for benchmarks", Options: option.NewTable(),
		Hooks: transform.OnPublish, Reads: transform.Payload, Writes: transform.Subject | transform.Payload,
	}
}

func (d driver) Open(context.Context, *option.Settings, host.Host) (transform.Transformer, error) {
	return d, nil
}

func (d driver) Transform(_ context.Context, batch *transform.Batch, answer *transform.Answer) error {
	for _, m := range batch.Messages {
		if err := d.answer(m.Payload, answer); err != nil {
			return err
		}
	}
	return nil
}

func (driver) Close(context.Context) error { return nil }

// mask replaces the member "card".
func mask(payload []byte, answer *transform.Answer) error {
	var order map[string]any
	if err := json.Unmarshal(payload, &order); err != nil {
		return err
	}
	order["card"] = "****"
	masked, err := json.Marshal(order)
	if err != nil {
		return err
	}
	answer.Replace(transform.Change{}.WithPayload(masked))
	return nil
}

// validate checks what the suite's schema does.
func validate(payload []byte, answer *transform.Answer) error {
	var order struct {
		ID, Customer, Currency, Card string
		Total                        *float64
		Items                        []struct {
			SKU      string
			Quantity int
		}
	}
	valid := json.Unmarshal(payload, &order) == nil && order.ID != "" && order.Customer != "" &&
		order.Total != nil && *order.Total >= 0 && slices.Contains([]string{"EUR", "USD"}, order.Currency) &&
		len(order.Items) > 0
	for _, item := range order.Items {
		valid = valid && item.SKU != "" && item.Quantity >= 1
	}
	if valid {
		answer.Keep()
	} else {
		answer.Reject("invalid order")
	}
	return nil
}

var large = []byte("BENCH.bench.changed")

// route gives large orders another subject.
func route(payload []byte, answer *transform.Answer) error {
	var order struct{ Total float64 }
	if err := json.Unmarshal(payload, &order); err != nil {
		return err
	}
	if order.Total > 1000 {
		answer.Replace(transform.Change{}.WithSubject(large))
	} else {
		answer.Keep()
	}
	return nil
}
