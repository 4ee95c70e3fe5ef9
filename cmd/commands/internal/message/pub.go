package message

import (
	"context"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/connect"
	"github.com/trellismq/trellis/cmd/commands/internal/terminal"
	"github.com/trellismq/trellis/internal/base/wait"
)

// flushTimeout is how long the server may take to acknowledge a flush.
const flushTimeout = 10 * time.Second

// Pub returns the command pub.
func Pub() *cli.Command {
	return &cli.Command{
		Name:      "pub",
		Usage:     "publish messages",
		ArgsUsage: "SUBJECT [MESSAGE]",
		Description: `Without MESSAGE, standard input is published. The command exits when the server has received ` +
			`everything, and fails if it refused a message.

   trellis pub orders.new '{"id": 7}' -H "Trace: 1f"
   tail -f app.log | trellis pub logs.app -lines`,
		Flags: append(append(payloadFlags(),
			&cli.StringFlag{Name: "reply", Usage: "reply `SUBJECT`"},
			&cli.DurationFlag{Name: "sleep", HideDefault: true, Usage: "wait this `TIME` between messages"},
		), connect.Flags()...),
		Action: pub,
	}
}

func pub(ctx context.Context, cmd *cli.Command) error {
	out, err := prepare(ctx, cmd, "trellis pub")
	if err != nil {
		return err
	}
	defer out.nc.Close()
	sent, size := 0, 0
	for body, err := range out.bodies {
		if err != nil {
			return err
		}
		if sent > 0 && !wait.Sleep(ctx, cmd.Duration("sleep")) {
			return flush(out.nc)
		}
		if err := out.publish(body, cmd.String("reply")); err != nil {
			return err
		}
		sent++
		size += len(body)
	}
	if err := flush(out.nc); err != nil {
		return err
	}
	_, err = fmt.Fprintf(cmd.Root().ErrWriter, "Published %s, %d bytes, to %q\n",
		terminal.Counted(sent, "message"), size, out.subject)
	return err
}

// flush waits until the server has processed everything sent, and returns the last error that it reported.
func flush(nc *nats.Conn) error {
	if err := nc.FlushTimeout(flushTimeout); err != nil {
		return err
	}
	return nc.LastError()
}
