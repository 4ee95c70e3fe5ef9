package configuration

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"strings"
	"syscall"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/connect"
	"github.com/trellismq/trellis/cmd/commands/internal/running"
	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/cmd/program"
	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/plugins/module/wiring"
)

const orSignalFlag = "or-signal"

func reloadCommand() *cli.Command {
	return &cli.Command{
		Name:  "reload",
		Usage: "reload the configuration of a running server, and report the result",
		Description: `The server reads its own file again. The command prints what has changed, or the error with ` +
			`its position, and then exits with 1. It also does so if a declared stream is refused. ` +
			connect.ServerHelp + `

   trellis config reload -c server.conf`,
		Flags: append(connect.ServerFlags(), &cli.UintFlag{
			Name: orSignalFlag, HideDefault: true,
			Usage: "send the reload signal to `PID` if no server answers this request on the socket",
		}),
		Action: func(ctx context.Context, cmd *cli.Command) error {
			switch {
			case cmd.Args().Present():
				return usage.Errorf("unexpected argument %q: the server reloads its own file", cmd.Args().First())
			case cmd.IsSet(orSignalFlag) && (cmd.String("socket") == "" || cmd.Uint(orSignalFlag) == 0):
				return usage.Errorf("--%s needs a process ID, and --socket", orSignalFlag)
			}
			return reload(ctx, cmd)
		},
	}
}

func reload(ctx context.Context, cmd *cli.Command) error {
	if cmd.IsSet(orSignalFlag) && admin.Socket(cmd.String("socket")).Probe(ctx) != nil {
		// Unlike a signal, the default socket of that process reports the result.
		socket := cmp.Or(admin.FindByProcess(ctx, int(cmd.Uint(orSignalFlag))), cmd.String("socket"))
		if err := cmd.Set("socket", socket); err != nil {
			return err
		}
	}
	report, err := wiring.Reload.Ask(ctx, running.Server(cmd), struct{}{})
	refusal, refused := errors.AsType[admin.ServerError](err)
	unserved := errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED)
	switch {
	case refused:
		return errors.New("the reload has failed: " + printableLines(strings.Split(refusal.Error(), "\n")))
	case unserved && cmd.IsSet(orSignalFlag):
		return signalReload(ctx, cmd)
	case err != nil:
		return err
	}
	lines := report.Changes
	if len(lines) == 0 {
		lines = []string{"No option has changed"}
	}
	lines = append(lines, report.Notes...)
	lines = append(lines, fmt.Sprintf("Reloaded %s (%s)", cmp.Or(report.File, "the configuration"), report.Digest))
	_, err = fmt.Fprintln(cmd.Root().Writer, printableLines(lines))
	if len(report.Failures) > 0 {
		return errors.New("the configuration is applied, except for this:\n" + printableLines(report.Failures))
	}
	return err
}

func printableLines(lines []string) string {
	for i, line := range lines {
		lines[i] = printable.Line(line)
	}
	return strings.Join(lines, "\n")
}

func signalReload(ctx context.Context, cmd *cli.Command) error {
	root, pid := cmd.Root(), strconv.FormatUint(uint64(cmd.Uint(orSignalFlag)), 10)
	sender := program.Process{Args: []string{"--signal", "reload=" + pid}, Stdout: root.Writer, Stderr: root.ErrWriter}
	if code := program.Run(ctx, sender); code != 0 {
		return cli.Exit("", code)
	}
	_, err := fmt.Fprintf(root.Writer,
		"No server answers on %s, so process %s got the signal; its log has the result\n", cmd.String("socket"), pid)
	return err
}
