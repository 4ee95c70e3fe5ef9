package message

import (
	"context"
	"fmt"
	"iter"

	"github.com/nats-io/nats.go"
	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/connect"
	denial "github.com/trellismq/trellis/plugins/host/jsclient/refusal"
)

// outgoing holds the messages that a command sends, and its connection.
type outgoing struct {
	nc      *nats.Conn
	subject string
	header  nats.Header
	// bodies yields the payloads, each repeated -count times.
	bodies iter.Seq2[[]byte, error]
	// watchers get the errors that the server reports, which nats.go would otherwise print.
	watchers *denial.Watchers
}

// prepare reads the messages to send, and connects with the given client name. The caller closes the connection.
func prepare(ctx context.Context, cmd *cli.Command, name string) (*outgoing, error) {
	h, err := headers(cmd.StringSlice("header"))
	if err != nil {
		return nil, err
	}
	subject, bodies, err := payloads(cmd)
	if err != nil {
		return nil, err
	}
	dialer, err := connect.NewDialer(ctx, cmd)
	if err != nil {
		return nil, err
	}
	watchers := new(denial.Watchers)
	nc, err := dialer.DialToSend(name, subject, nats.ErrorHandler(watchers.Report))
	if err != nil {
		return nil, err
	}
	return &outgoing{nc, subject, h, repeated(bodies, cmd.Int("count")), watchers}, nil
}

// repeated yields each of the payloads several times.
func repeated(bodies iter.Seq2[[]byte, error], times int) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		for body, err := range bodies {
			if err != nil {
				yield(nil, err)
				return
			}
			for range times {
				if !yield(body, nil) {
					return
				}
			}
		}
	}
}

// publish sends a message with an optional reply subject.
func (o *outgoing) publish(body []byte, reply string) error {
	m := &nats.Msg{Subject: o.subject, Reply: reply, Header: o.header, Data: body}
	if err := o.nc.PublishMsg(m); err != nil {
		return fmt.Errorf("publishing to %q: %w", o.subject, err)
	}
	return nil
}
