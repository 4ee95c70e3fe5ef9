package plugin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"text/tabwriter"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/connect"
	"github.com/trellismq/trellis/cmd/commands/usage"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/monitor"
)

// reachFlags say how a running server is reached.
func reachFlags() []cli.Flag {
	return append([]cli.Flag{
		&cli.StringFlag{Name: "socket", Sources: cli.EnvVars("TRELLIS_ADMIN_SOCKET"), TakesFile: true,
			Usage: "admin `SOCKET` of a server on this machine"},
		&cli.StringFlag{Name: "c", TakesFile: true, Usage: "configuration `FILE` of the server, which names its admin socket"},
	}, connect.Flags()...)
}

const reached = `The command connects to the server's admin_socket, or else as a client of the system account.`

func statusCommand() *cli.Command {
	return &cli.Command{
		Name:  "status",
		Usage: "show the status of a running server's plugins",
		Description: reached + `

   trellis plugin status -c server.conf
   trellis plugin status --user admin --password ...`,
		Flags: reachFlags(),
		Action: func(ctx context.Context, cmd *cli.Command) error {
			if cmd.Args().Present() {
				return usage.Errorf("unexpected argument %q", cmd.Args().First())
			}
			return showStatus(ctx, cmd)
		},
	}
}

// showStatus prints the plugins of a running server.
func showStatus(ctx context.Context, cmd *cli.Command) error {
	var z monitor.Pluginz
	if err := ask(ctx, cmd, "PLUGIN.STATUS", nil, &z); err != nil {
		return err
	}
	t := tabwriter.NewWriter(cmd.Root().Writer, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "NAME\tDRIVER\tRUNTIME\tSTATE\tRESTARTS\tLOCATION")
	for _, p := range z.Plugins {
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%d\t%s\n", p.Name, p.Driver, p.Runtime, p.State, p.Restarts, p.Location)
	}
	return t.Flush()
}

func reloadCommand() *cli.Command {
	return &cli.Command{
		Name:      "reload",
		Usage:     "reload a plugin of a running server from its file",
		ArgsUsage: "NAME",
		Description: `Starts the new plugin beside the old one and switches over when it is ready; clients stay connected. If it fails to start, the old one stays. NAME is as in "trellis plugin status"; the contract prefix is optional. ` + reached + `

   trellis plugin reload -c server.conf redact`,
		Flags: reachFlags(),
		Action: func(ctx context.Context, cmd *cli.Command) error {
			return askAbout(ctx, cmd, "PLUGIN.RELOAD", nil)
		},
	}
}

func quarantineCommand() *cli.Command {
	return &cli.Command{
		Name:      "quarantine",
		Usage:     "show the last messages on which a transform failed",
		ArgsUsage: "NAME",
		Description: `Each is a line of JSON with the reason, the oldest first; header and payload are in base64. ` + reached + `

   trellis plugin quarantine -c server.conf redact`,
		Flags: reachFlags(),
		Action: func(ctx context.Context, cmd *cli.Command) error {
			var kept []json.RawMessage
			err := askAbout(ctx, cmd, "PLUGIN.QUARANTINE", &kept)
			for _, m := range kept {
				fmt.Fprintf(cmd.Root().Writer, "%s\n", m)
			}
			return err
		},
	}
}

// askAbout is ask about the plugin that the argument names.
func askAbout(ctx context.Context, cmd *cli.Command, verb string, data any) error {
	if cmd.Args().Len() != 1 {
		return usage.Errorf("a plugin name is required")
	}
	return ask(ctx, cmd, verb, map[string]string{"name": cmd.Args().First()}, data)
}

// patience is how long a server may take to exchange a plugin.
const patience = time.Minute

// ask has a running server do something and reads what it answers into data.
func ask(ctx context.Context, cmd *cli.Command, verb string, request, data any) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	socket, err := adminSocket(cmd)
	if err != nil {
		return err
	}
	if socket != "" {
		return askSocket(ctx, socket, verb, body, data)
	}
	return askSystem(ctx, cmd, verb, body, data)
}

// errNoSocket says why a configuration does not help.
var errNoSocket = errors.New("the configuration has no admin_socket")

// adminSocket is the path of the socket that the flags name, empty when they name none.
func adminSocket(cmd *cli.Command) (string, error) {
	file := cmd.String("c")
	if socket := cmd.String("socket"); socket != "" || file == "" {
		return socket, nil
	}
	o, report, err := config.Load(file, os.LookupEnv)
	if err == nil {
		err = report.Err()
	}
	if err == nil && o.Files.AdminSocket == "" {
		err = fmt.Errorf("%s: %w", file, errNoSocket)
	}
	if err != nil {
		return "", err
	}
	return o.Files.AdminSocket, nil
}

// askSocket asks over the admin socket.
func askSocket(ctx context.Context, socket, verb string, body []byte, data any) error {
	response, err := connect.Admin(ctx, socket, verb, body)
	if err != nil {
		return err
	}
	defer response.Body.Close() //nolint:errcheck // it was read
	var answer struct {
		Data  json.RawMessage
		Error string
	}
	if err := json.NewDecoder(response.Body).Decode(&answer); err != nil {
		return fmt.Errorf("%s: %s: %w", socket, response.Status, err)
	}
	if answer.Error != "" {
		return errors.New(answer.Error)
	}
	return read(answer.Data, data)
}

// askSystem asks the server that the flags name, as a client in its system account.
func askSystem(ctx context.Context, cmd *cli.Command, verb string, body []byte, data any) error {
	dialer, err := connect.NewDialer(ctx, cmd)
	if err != nil {
		return err
	}
	nc, err := dialer.Dial("trellis plugin")
	if err != nil {
		return err
	}
	defer nc.Close()
	m, err := nc.RequestWithContext(ctx, "$SYS.REQ.SERVER."+nc.ConnectedServerId()+"."+verb, body)
	if errors.Is(err, nats.ErrNoResponders) {
		return errors.New("no response: is the user in the system account?")
	}
	if err != nil {
		return err
	}
	var answer struct {
		Data  json.RawMessage
		Error *struct{ Description string }
	}
	if err := json.Unmarshal(m.Data, &answer); err != nil {
		return err
	}
	if answer.Error != nil {
		return errors.New(answer.Error.Description)
	}
	return read(answer.Data, data)
}

func read(text json.RawMessage, data any) error {
	if data == nil {
		return nil
	}
	return json.Unmarshal(text, data)
}
