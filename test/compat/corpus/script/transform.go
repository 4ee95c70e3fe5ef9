package script

import (
	"context"
	"errors"
	"reflect"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
)

// Editor is the transformer.
type Editor struct{}

// Describe implements transform.Driver.
func (Editor) Describe() transform.Description {
	writable := transform.Subject | transform.Reply | transform.Header | transform.Payload
	return transform.Description{
		Name: "editor", Summary: "Says what the script says", Options: table, Hooks: transform.OnPublish | transform.OnDeliver,
		Reads: writable | transform.Account | transform.Connection | transform.Subscriber, Writes: writable, Expansion: 2,
	}
}

// Open implements transform.Driver.
func (Editor) Open(_ context.Context, s *option.Settings, h host.Host) (transform.Transformer, error) {
	return editor{}, opened(s, h)
}

type editor struct{}

// Messages is the batch that the transformer is shown: one message for each kind of answer. It fails at the last.
func Messages() *transform.Batch {
	b := &transform.Batch{Hook: transform.OnDeliver, Account: "SHOP", Connection: auth.MQTT, Subscriber: "ann"}
	for _, subject := range []string{"kept", "dropped", "rejected", "replaced", "once", "shared", "fatal"} {
		b.Messages = append(b.Messages, transform.Message{
			Subject: []byte(subject), Reply: []byte("_INBOX.1"), Header: []byte("NATS/1.0\r\nA: b\r\n\r\n"), Payload: []byte("payload"),
		})
	}
	return b
}

// Transform implements transform.Transformer.
func (editor) Transform(_ context.Context, b *transform.Batch, a *transform.Answer) error {
	if !reflect.DeepEqual(b, Messages()) {
		return unexpected(b)
	}
	a.Keep()
	a.Drop()
	a.Reject("not today")
	a.Replace(
		transform.Change{}.WithSubject([]byte("new")).WithReply(nil).WithHeader([]byte("NATS/1.0\r\nC: d\r\n\r\n")).WithPayload([]byte("other")),
		transform.Change{}.WithReply([]byte("_INBOX.2")).WithPayload(nil))
	a.Once()
	a.Keep()
	a.Share(2500)
	a.Drop()
	a.Keep()
	return errors.New("out of order")
}

// Close implements transform.Transformer.
func (editor) Close(context.Context) error { return nil }
