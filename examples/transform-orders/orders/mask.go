package orders

import (
	"context"
	"slices"
	"sync"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/jsonindex"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
)

// Mask makes transformers that hide the values of certain members, wherever they are in a JSON payload. They decode
// nothing and copy the rest as it is, so numbers keep their digits and members their order.
type Mask struct{}

var (
	maskedMembers = option.Texts("members").Required().Doc("Names of the members whose values are masked.")
	maskText      = option.Text("mask").Default("***").Doc("What stands in their place.")
	maskTable     = option.NewTable(maskedMembers, maskText)
)

// Describe returns the driver's name, hooks and options.
func (Mask) Describe() transform.Description {
	return transform.Description{
		Name:    "mask",
		Summary: "masks members of JSON payloads",
		Hooks:   transform.OnPublish | transform.OnDeliver,
		Reads:   transform.Payload,
		Writes:  transform.Payload,
		Options: maskTable,
	}
}

// Open quotes the mask once.
func (Mask) Open(_ context.Context, settings *option.Settings, _ host.Host) (transform.Transformer, error) {
	return masker{maskedMembers.Get(settings), jsonindex.AppendQuoted(nil, maskText.Get(settings))}, nil
}

type masker struct {
	names []string
	mask  []byte // as JSON
}

// maskWork is the memory of a call. It is reused, so that a message allocates nothing.
type maskWork struct {
	document jsonindex.Document
	secrets  []jsonindex.Value
}

var maskWorks = sync.Pool{New: func() any { return new(maskWork) }}

// Transform rejects what is not JSON, since that may hide a secret. An empty payload has none.
func (m masker) Transform(_ context.Context, batch *transform.Batch, answer *transform.Answer) error {
	work := maskWorks.Get().(*maskWork)
	defer maskWorks.Put(work)
	defer work.document.Reset()
	for _, message := range batch.Messages {
		if len(message.Payload) == 0 {
			answer.Keep()
			continue
		}
		root, err := work.document.Parse(message.Payload)
		if err != nil {
			answer.Reject("not JSON")
			continue
		}
		work.secrets = m.appendSecrets(work.secrets[:0], root)
		m.answer(answer, message.Payload, work.secrets)
	}
	return nil
}

// appendSecrets appends the values to mask within v, in the order of the text.
func (m masker) appendSecrets(secrets []jsonindex.Value, v jsonindex.Value) []jsonindex.Value {
	switch v.Kind() {
	case jsonindex.Array:
		for element := range v.Elements() {
			secrets = m.appendSecrets(secrets, element)
		}
	case jsonindex.Object:
		for name, value := range v.Members() {
			if slices.Contains(m.names, string(name.Text())) {
				secrets = append(secrets, value)
			} else {
				secrets = m.appendSecrets(secrets, value)
			}
		}
	}
	return secrets
}

func (m masker) answer(answer *transform.Answer, payload []byte, secrets []jsonindex.Value) {
	if len(secrets) == 0 {
		answer.Keep()
		return
	}
	masked, copied := answer.Scratch(len(payload)+len(secrets)*len(m.mask)), 0
	for _, secret := range secrets {
		start, end := secret.Span()
		masked = append(masked, payload[copied:start]...)
		masked = append(masked, m.mask...)
		copied = end
	}
	answer.Replace(transform.Change{}.WithPayload(append(masked, payload[copied:]...)))
}

// Close has nothing to release.
func (masker) Close(context.Context) error { return nil }
