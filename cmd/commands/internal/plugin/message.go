package plugin

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"strings"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/host/observe"
	"github.com/trellismq/trellis/sdk/transform"
)

// runMessage is "plugin test --message".
func (r *replayer) runMessage(ctx context.Context, cmd *cli.Command) error {
	for _, name := range []string{"replay", "from", "count", "run"} {
		if cmd.IsSet(name) {
			return usage.Errorf("--%s cannot be used with --message", name)
		}
	}
	name, payload, _ := strings.Cut(cmd.String("message"), " ")
	if !subject.ValidPublish(name) || subject.HasSeparator([]byte(name)) || strings.HasPrefix(name, "{") {
		return usage.Errorf(
			"--message needs a subject without wildcards, a space and a payload, as in 'orders.new {}'")
	}
	configured, err := r.configure(ctx, cmd)
	if err != nil {
		return err
	}
	in := account.Default
	if len(configured.Accounts) > 0 {
		in = configured.Accounts[0]
	}
	replay, err := r.open(ctx, cmd, configured, in, messageLog(cmd.Root().ErrWriter))
	if err != nil {
		return err
	}
	defer replay.Close()
	if !replay.Selects([]byte(name)) {
		return fmt.Errorf("the transform does not select %q; see --subjects and --except", name)
	}
	replay.KeepWholeOutputs()
	message := transform.Message{Subject: []byte(name), Payload: []byte(payload)}
	offered := partsOf(message)
	if len(configured.Accounts) > 0 {
		offered |= transform.Account
	}
	noteWithheldParts(cmd.Root().ErrWriter, offered, replay.Description())
	sample := replay.Run(ctx, []transform.Message{message})[0]
	if cmd.Bool("json") {
		err = printJSON(cmd.Root().Writer, sample.Result)
	} else {
		sample.Print(cmd.Root().Writer)
	}
	if sample.Result.Verdict == observe.Failed {
		return fmt.Errorf("the transform failed: %s", observe.Text(sample.Result.Reason))
	}
	return err
}

// messageLog prints all levels, without the attributes that are the same on each line.
func messageLog(out io.Writer) *slog.Logger {
	shorten := func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey || a.Key == "transform" || a.Key == "shadow" {
			return slog.Attr{}
		}
		return a
	}
	return slog.New(slog.NewTextHandler(out, &slog.HandlerOptions{Level: slog.LevelDebug, ReplaceAttr: shorten}))
}

// processLog passes the output of a process plugin to a logger.
type processLog struct{ log *slog.Logger }

func (processLog) Debug() bool           { return false }
func (processLog) Debugf(string, ...any) {}

func (l processLog) Noticef(format string, args ...any) { l.log.Info(fmt.Sprintf(format, args...)) }
func (l processLog) Warnf(format string, args ...any)   { l.log.Warn(fmt.Sprintf(format, args...)) }
func (l processLog) Errorf(format string, args ...any)  { l.log.Error(fmt.Sprintf(format, args...)) }
