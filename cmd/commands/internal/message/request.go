package message

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/connect"
	denial "github.com/trellismq/trellis/plugins/host/jsclient/refusal"
)

// Request returns the command request.
func Request() *cli.Command {
	return &cli.Command{
		Name:      "request",
		Aliases:   []string{"req"},
		Usage:     "send a request and print the reply",
		ArgsUsage: "SUBJECT [MESSAGE]",
		Description: `Without MESSAGE, standard input is the request. The command fails if there is no reply, if a
transform rejects the request, or if the reply is only an error status. With -fail, so does any error of
JetStream, the system account or a service.

   trellis request time.now ''
   trellis request fleet.ping '' -replies 0 -timeout 1s`,
		Flags: append(append(payloadFlags(),
			&cli.DurationFlag{Name: "timeout", Value: 2 * time.Second, Usage: "wait this `TIME` for replies"},
			&cli.IntFlag{
				Name:  "replies",
				Value: 1,
				Usage: "wait for `N` replies to each request; 0 collects all within -timeout",
			},
			&cli.BoolFlag{Name: "raw", Usage: "print only the payloads, one per line"},
			&cli.BoolFlag{Name: "fail", Usage: "fail if a reply is an error of JetStream, the system or a service"},
		), connect.Flags()...),
		Action: request,
	}
}

func request(ctx context.Context, cmd *cli.Command) error {
	out, err := prepare(ctx, cmd, "trellis request")
	if err != nil {
		return err
	}
	defer out.nc.Close()
	a := requester{
		outgoing: out, replies: cmd.Int("replies"), timeout: cmd.Duration("timeout"),
		printer: printer{out: cmd.Root().Writer, raw: cmd.Bool("raw")}, failOnError: cmd.Bool("fail"),
	}
	for body, err := range out.bodies {
		if err != nil {
			return err
		}
		if err := a.ask(ctx, body); err != nil {
			return err
		}
	}
	return nil
}

// requester sends requests one at a time, and prints the replies.
type requester struct {
	*outgoing
	replies int // 0: all that arrive before the timeout
	timeout time.Duration
	printer printer
	// failOnError makes a reply that reports an error a failure.
	failOnError bool
}

func (a *requester) ask(ctx context.Context, body []byte) error {
	ctx, cancel := context.WithTimeout(ctx, a.timeout)
	defer cancel()
	ctx, stop := a.watchers.Watch(ctx, a.denied)
	defer stop()
	inbox := a.nc.NewInbox()
	answers, err := a.nc.SubscribeSync(inbox)
	if err != nil {
		return err
	}
	defer answers.Unsubscribe()
	began := time.Now()
	if err := a.publish(body, inbox); err != nil {
		return err
	}
	for got := 0; a.replies == 0 || got < a.replies; got++ {
		m, err := answers.NextMsgWithContext(ctx)
		switch {
		case errors.Is(err, context.DeadlineExceeded) && a.replies == 0 && got > 0:
			return nil
		case errors.Is(err, context.DeadlineExceeded):
			return a.missingReplies(got)
		case errors.Is(err, context.Canceled):
			return context.Cause(ctx)
		case errors.Is(err, nats.ErrNoResponders):
			return fmt.Errorf("no subscribers on %q: %w", a.subject, err)
		case err != nil:
			return err
		}
		err = refusal(m, got)
		if err == nil && a.failOnError {
			err = reportedError(m)
		}
		if err != nil {
			return fmt.Errorf("the request on %q has failed: %w", a.subject, err)
		}
		remark := fmt.Sprintf(" after %v", time.Since(began).Round(time.Microsecond))
		if err := a.printer.print(m, remark); err != nil {
			return err
		}
	}
	return nil
}

// denied returns the error that ends a request, if the server has refused it or the subscription to its replies.
func (a *requester) denied(reported error) error {
	switch {
	case denial.OfSubscription(reported):
		return fmt.Errorf("%w; if this user has an inbox of its own, name it with -inbox-prefix", reported)
	case denial.OfPublish(reported, a.subject):
		return reported
	}
	return nil
}

// missingReplies returns the error for missing replies. The server may have refused the request.
func (a *requester) missingReplies(got int) error {
	if err := a.nc.LastError(); err != nil {
		return err
	}
	if got > 0 {
		return fmt.Errorf("received %d of %d replies within %v", got, a.replies, a.timeout)
	}
	return fmt.Errorf("no reply from %q within %v", a.subject, a.timeout)
}
