//go:build integration

package plugins

import (
	"context"
	"os"
	"slices"
	"strconv"

	"github.com/trellismq/trellis/examples/transform-orders/orders"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
)

// stamp is a transform driver that gives messages a header with its version, and ends its
// process when it is shown the message that says so.
type stamp struct{}

var (
	version    = option.Number("version").Required()
	stampTable = option.NewTable(version)
)

// Describe implements transform.Driver.
func (stamp) Describe() transform.Description {
	return transform.Description{
		Name: "stamp", Hooks: transform.OnPublish, Reads: transform.Payload, Writes: transform.Header, Options: stampTable,
	}
}

// Open implements transform.Driver.
func (stamp) Open(_ context.Context, settings *option.Settings, _ host.Host) (transform.Transformer, error) {
	return stamper("NATS/1.0\r\nVersion: " + strconv.FormatInt(version.Get(settings), 10) + "\r\n\r\n"), nil
}

type stamper string

// deadly is the payload that a stamper does not survive.
const deadly = "deadly"

// Transform implements transform.Transformer.
func (s stamper) Transform(_ context.Context, batch *transform.Batch, answer *transform.Answer) error {
	for _, m := range batch.Messages {
		if string(m.Payload) == deadly {
			os.Exit(3)
		}
		answer.Replace(transform.Change{}.WithHeader([]byte(s)))
	}
	return nil
}

// Close implements transform.Transformer.
func (stamper) Close(context.Context) error { return nil }

// reversed is another version of the driver of tenants: it writes their names backwards.
type reversed struct{ orders.Tenant }

// Open implements transform.Driver.
func (r reversed) Open(ctx context.Context, settings *option.Settings, h host.Host) (transform.Transformer, error) {
	name := []byte(settings.String("tenant"))
	slices.Reverse(name)
	return prefix(name), nil
}

type prefix string

// Transform implements transform.Transformer.
func (p prefix) Transform(_ context.Context, batch *transform.Batch, answer *transform.Answer) error {
	for _, m := range batch.Messages {
		answer.Replace(transform.Change{}.WithSubject([]byte(string(p) + "." + string(m.Subject))))
	}
	return nil
}

// Close implements transform.Transformer.
func (prefix) Close(context.Context) error { return nil }
