package probe

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"strings"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
)

// Driver is the probe.
type Driver struct{}

// Describe implements transform.Driver.
func (Driver) Describe() transform.Description {
	return transform.Description{
		Name: "probe", Options: option.NewTable(),
		Hooks: transform.OnPublish | transform.OnIngest | transform.OnDeliver | transform.OnImport | transform.OnExport,
		Reads: transform.Subject | transform.Payload | transform.Publisher, Writes: transform.Payload,
	}
}

// Open implements transform.Driver.
func (Driver) Open(_ context.Context, _ *option.Settings, h host.Host) (transform.Transformer, error) {
	return transformer{h}, nil
}

type transformer struct{ host host.Host }

func (transformer) Close(context.Context) error { return nil }

func (t transformer) Transform(ctx context.Context, batch *transform.Batch, answer *transform.Answer) error {
	var failure error
	for n, m := range batch.Messages {
		if strings.HasPrefix(string(m.Subject), "send.") {
			failure = cmp.Or(failure, obey(n, m.Payload, answer))
			continue
		}
		if string(m.Subject) == "call.fail" {
			return errors.New(string(m.Payload))
		}
		result, err := t.call(ctx, batch.Publisher, string(m.Subject), string(m.Payload))
		if err != nil {
			answer.Reject(err.Error())
		} else {
			answer.Replace(transform.Change{}.WithPayload([]byte(result)))
		}
	}
	return failure
}

func (t transformer) call(ctx context.Context, p *transform.Identity, subject, argument string) (string, error) {
	services := host.ServicesOf(t.host)
	switch subject {
	case "call.lookup":
		value, found, err := services.Lookup(ctx, "customers", argument)
		if !found {
			return "missing", err
		}
		return string(value), err
	case "call.increment":
		count, err := services.Increment(ctx, argument, 1, 0)
		return strconv.FormatInt(count, 10), err
	case "call.ask":
		reply, err := t.host.Ask(ctx, host.Request{Subject: argument, Body: []byte("question")})
		return string(reply), err
	case "call.ask.in":
		reply, err := t.host.Ask(ctx, host.Request{Account: argument, Subject: "svc.echo"})
		return string(reply), err
	}
	if p == nil {
		return "unknown", nil
	}
	return strings.Join(append([]string{p.User, p.Account, p.Address}, p.Tags...), " "), nil
}
