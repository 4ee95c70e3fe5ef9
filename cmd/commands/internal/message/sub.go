package message

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/connect"
	"github.com/trellismq/trellis/cmd/commands/internal/terminal"
)

// errClosed means that the connection is closed and will not reconnect.
var errClosed = errors.New("the connection was closed")

// Sub returns the command sub.
func Sub() *cli.Command {
	return &cli.Command{
		Name:      "sub",
		Usage:     "subscribe and print messages",
		ArgsUsage: "SUBJECT...",
		Description: `Prints messages until it is interrupted, -count is reached or -timeout expires. It fails if ` +
			`fewer than -count arrived.

   trellis sub 'orders.>'
   trellis sub logs.app -raw -count 10 > ten.log`,
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "queue", Usage: "join the queue group `NAME`"},
			&cli.IntFlag{Name: "count", HideDefault: true, Usage: "exit after `N` messages"},
			&cli.DurationFlag{Name: "timeout", HideDefault: true, Usage: "exit after this `TIME`"},
			&cli.BoolFlag{Name: "raw", Usage: "print only the payloads, one per line"},
		}, connect.Flags()...),
		Action: sub,
	}
}

func sub(ctx context.Context, cmd *cli.Command) error {
	subjects := cmd.Args().Slice()
	if len(subjects) == 0 {
		return errNoSubject
	}
	if timeout := cmd.Duration("timeout"); timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	dialer, err := connect.NewDialer(ctx, cmd)
	if err != nil {
		return err
	}
	r := newReceiver(cmd)
	nc, err := dialer.DialAnyDomain("trellis sub", r.options()...)
	if err != nil {
		return err
	}
	defer nc.Close()
	if err := r.subscribe(ctx, nc, subjects, cmd.String("queue")); err != nil {
		return err
	}
	fmt.Fprintf(cmd.Root().ErrWriter, "Listening on %s\n", strings.Join(subjects, ", "))
	return r.receive(ctx)
}

// receiver prints the messages of some subscriptions.
type receiver struct {
	printer  printer
	notices  func(format string, args ...any)
	wanted   int // 0: any number
	messages chan *nats.Msg
	failures chan error
}

func newReceiver(cmd *cli.Command) *receiver {
	return &receiver{
		printer:  printer{out: cmd.Root().Writer, raw: cmd.Bool("raw")},
		notices:  func(format string, args ...any) { fmt.Fprintf(cmd.Root().ErrWriter, format, args...) },
		wanted:   cmd.Int("count"),
		messages: make(chan *nats.Msg),
		failures: make(chan error, 1),
	}
}

// options returns the handlers that report connection events to the receiver.
func (r *receiver) options() []nats.Option {
	fail := func(err error) {
		select {
		case r.failures <- err:
		default: // one is enough
		}
	}
	return []nats.Option{
		nats.MaxReconnects(-1),
		nats.DisconnectErrHandler(func(_ *nats.Conn, err error) {
			if err != nil {
				r.notices("Disconnected: %v\n", err)
			}
		}),
		nats.ReconnectHandler(func(nc *nats.Conn) { r.notices("Reconnected to %s\n", nc.ConnectedAddr()) }),
		nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) {
			if errors.Is(err, nats.ErrPermissionViolation) || errors.Is(err, nats.ErrAuthorization) {
				fail(err)
				return
			}
			r.notices("%v\n", err)
		}),
		nats.ClosedHandler(func(nc *nats.Conn) {
			if err := nc.LastError(); err != nil {
				fail(fmt.Errorf("%w: %w", errClosed, err))
				return
			}
			fail(errClosed)
		}),
	}
}

func (r *receiver) subscribe(ctx context.Context, nc *nats.Conn, subjects []string, queue string) error {
	deliver := func(m *nats.Msg) {
		select {
		case r.messages <- m:
		case <-ctx.Done():
		}
	}
	for _, subject := range subjects {
		s, err := nc.QueueSubscribe(subject, queue, deliver)
		if err != nil {
			return fmt.Errorf("subscribing to %q: %w", subject, err)
		}
		if r.wanted > 0 && len(subjects) == 1 { // or a queue group would lose the extra messages
			if err := s.AutoUnsubscribe(r.wanted); err != nil {
				return err
			}
		}
	}
	return flush(nc)
}

// receive prints messages until enough have arrived, ctx ends or the connection fails.
func (r *receiver) receive(ctx context.Context) error {
	for r.wanted == 0 || r.printer.printed < r.wanted {
		select {
		case m := <-r.messages:
			if err := r.printer.print(m, ""); err != nil {
				return err
			}
		case err := <-r.failures:
			return err
		case <-ctx.Done():
			if r.wanted > 0 {
				return fmt.Errorf("received %d of %s", r.printer.printed, terminal.Counted(r.wanted, "message"))
			}
			return nil
		}
	}
	return nil
}
