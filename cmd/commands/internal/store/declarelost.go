package store

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/connect"
	"github.com/trellismq/trellis/cmd/commands/internal/running"
	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
)

// declareTimeout is how long a server may take for one part of a stream.
const declareTimeout = 2 * time.Minute

func declareLostCommand() *cli.Command {
	return &cli.Command{
		Name:  "declare-lost",
		Usage: "let readers pass over messages that are unavailable, while the server runs",
		Description: "Reads the messages of a stream, and declares those lost that are unavailable. That deletes " +
			"nothing, and durable consumers still get a message that comes back. Without --yes it only lists them. " +
			"For a stream, connect as a user of its account. For a NATS Streaming channel, use the admin_socket " +
			`or the system account.

   trellis store declare-lost --stream ORDERS --yes`,
		Flags: append(connect.ServerFlags(),
			&cli.StringFlag{Name: "stream", Usage: "`NAME` of the stream"},
			&cli.StringFlag{Name: "channel", Usage: "`NAME` of a NATS Streaming channel, in place of --stream"},
			&cli.Uint64Flag{Name: "first", Usage: "lowest `SEQUENCE` to consider", HideDefault: true},
			&cli.Uint64Flag{Name: "last", Usage: "highest `SEQUENCE` to consider", HideDefault: true},
			&cli.BoolFlag{Name: "yes", Usage: "do it"}),
		Action: declareLost,
	}
}

func declareLost(ctx context.Context, cmd *cli.Command) error {
	stream, channel := cmd.String("stream"), cmd.String("channel")
	out := cmd.Root().Writer
	d := engine.Declaration{First: cmd.Uint64("first"), Last: cmd.Uint64("last"), Apply: cmd.Bool("yes")}
	switch {
	case cmd.Args().Present():
		return usage.Errorf("unexpected argument %q", cmd.Args().First())
	case (stream == "") == (channel == ""):
		return usage.Errorf("give either --stream or --channel")
	case strings.ContainsAny(stream, ".*> \t\r\n"):
		return usage.Errorf("%q is not the name of a stream", stream)
	case cmd.IsSet("last") && d.Last < max(d.First, 1):
		return usage.Errorf("--last must be at least 1, and not below --first")
	case stream != "" && cmd.IsSet("c"):
		return usage.Errorf("-c is for --channel: for a stream, connect as a user of its account")
	case channel != "":
		return declareInParts(out, d, func(d engine.Declaration) (engine.DeclarationResult, error) {
			request := streamhost.StreamingLostRequest{Channel: channel, Declaration: d}
			return streamhost.StreamingLost.Ask(ctx, running.Server(cmd), request)
		})
	}
	dialer, err := connect.NewDialer(ctx, cmd)
	if err != nil {
		return err
	}
	conn, err := dialer.DialAnyDomain("trellis store declare-lost")
	if err != nil {
		return err
	}
	defer conn.Close()
	return declareInParts(out, d, func(d engine.Declaration) (engine.DeclarationResult, error) {
		return declareInStream(ctx, conn, dialer.JetStreamSubject, stream, d)
	})
}

// declareInParts repeats a request until the server has read the whole range, and prints what it finds.
func declareInParts(
	out io.Writer, d engine.Declaration, ask func(engine.Declaration) (engine.DeclarationResult, error),
) error {
	state := "are unavailable"
	if d.Apply {
		state = "are declared lost"
	}
	found := 0
	for more := true; more; more = d.First != 0 {
		result, err := ask(d)
		if err != nil {
			return err
		}
		for _, r := range result.Ranges {
			fmt.Fprintf(out, "messages %d to %d %s\n", r[0], r[1], state)
		}
		found += len(result.Ranges)
		d.First = result.Next
	}
	if found == 0 {
		fmt.Fprintln(out, "No message is unavailable.")
	} else if !d.Apply {
		return errors.New("nothing was changed: use --yes to declare them lost")
	}
	return nil
}

func declareInStream(
	ctx context.Context, conn *nats.Conn, subjectOf func(operation string) string, stream string, d engine.Declaration,
) (none engine.DeclarationResult, err error) {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	conn.SetErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) { fail(err) }) // a denied subject
	limited, cancel := context.WithTimeout(ctx, declareTimeout)
	defer cancel()
	body, err := json.Marshal(d)
	if err != nil {
		return none, err
	}
	m, err := conn.RequestWithContext(limited, subjectOf("STREAM.PURGE."+stream+".LOST"), body)
	if err != nil {
		return none, fmt.Errorf("stream %s: %w", stream, cmp.Or(context.Cause(ctx), err))
	}
	var result engine.DeclarationResult
	if err := api.DecodeResponse(m.Data, &result); err != nil {
		return none, fmt.Errorf("stream %s: %w", stream, err)
	}
	return result, nil
}
