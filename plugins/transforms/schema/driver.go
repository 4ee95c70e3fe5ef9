package schema

import (
	"context"

	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
)

// Driver is the transform driver "schema".
type Driver struct{}

var _ transform.Driver = Driver{}

// Describe implements transform.Driver.
func (Driver) Describe() transform.Description {
	return transform.Description{
		Name:    "schema",
		Summary: "rejects messages that do not match a JSON Schema or a Protobuf type",
		Hooks: transform.OnPublish | transform.OnImport | transform.OnExport | transform.OnDeliver |
			transform.OnIngest,
		Reads:        transform.Payload,
		Deployable:   true,
		Options:      table,
		Capabilities: transform.Rereads,
	}
}

// Open implements transform.Driver.
func (Driver) Open(_ context.Context, settings *option.Settings, _ host.Host) (transform.Transformer, error) {
	v, err := compile(newSource(settings))
	if err != nil {
		return nil, err
	}
	return transformer{v}, nil
}

// validator is a compiled schema. It is safe for concurrent use.
type validator interface {
	// Validate returns an error that names the member and the rule that a payload violates.
	Validate(payload []byte) error
}

type transformer struct{ validator }

// Transform implements transform.Transformer.
func (t transformer) Transform(ctx context.Context, batch *transform.Batch, answer *transform.Answer) error {
	for i := range batch.Messages {
		if err := ctx.Err(); err != nil {
			return err
		}
		if violation := t.Validate(batch.Messages[i].Payload); violation != nil {
			answer.Reject(reason(violation))
		} else {
			answer.Keep()
		}
	}
	return nil
}

// reason shortens a violation, which may quote the payload, and removes its control characters.
func reason(violation error) string {
	const longest = 400
	text := violation.Error()
	if len(text) > longest {
		text = text[:longest] + "..."
	}
	return printable.Line(text)
}

// Close implements transform.Transformer.
func (transformer) Close(context.Context) error { return nil }
