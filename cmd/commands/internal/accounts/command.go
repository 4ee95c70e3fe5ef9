package accounts

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/cmd/internal/accountserver"
)

// configVariable is the environment variable that names the configuration file if no flag does.
const configVariable = "NATS_ACCOUNT_SERVER_CONFIG"

// Command returns the command account-server.
func Command() *cli.Command {
	return &cli.Command{
		Name:  "account-server",
		Usage: "serve account JWTs to brokers that have a URL resolver",
		Description: `Serves account JWTs over HTTP from a directory or an nsc operator folder, and publishes ` +
			`changes to brokers over NATS. Flags override the file.

   trellis account-server -nsc ~/.local/share/nats/nsc/stores/OPERATOR
   trellis account-server -dir jwts -operator operator.jwt -nats nats://localhost:4222 -creds sys.creds

SIGHUP reloads the configuration and the JWTs.`,
		Flags: []cli.Flag{
			&cli.StringFlag{
				Name:      "c",
				Aliases:   []string{"config"},
				TakesFile: true,
				Sources:   cli.EnvVars(configVariable),
				Usage:     "configuration `FILE`",
			},
			&cli.StringFlag{Name: "nsc", TakesFile: true, Usage: "serve the operator's folder `DIR` of nsc, read-only"},
			&cli.StringFlag{Name: "dir", TakesFile: true, Usage: "serve, and store in, the directory `DIR`"},
			&cli.BoolFlag{Name: "ro", Usage: "do not accept new JWTs"},
			&cli.StringFlag{
				Name:      "operator",
				TakesFile: true,
				Usage:     "`FILE` with the operator's JWT; JWTs signed by its keys are accepted",
			},
			&cli.StringFlag{Name: "hp", Usage: "listen on `HOST:PORT` (default: localhost:9090)"},
			&cli.StringFlag{Name: "nats", Usage: "comma-separated broker `URL` list to notify of changes"},
			&cli.StringFlag{
				Name:      "creds",
				TakesFile: true,
				Usage:     "`FILE` with the credentials of a user of the brokers' system account",
			},
			&cli.StringFlag{Name: "primary", Usage: "`URL` of an account server to replicate from at start"},
			&cli.BoolFlag{Name: "D", Usage: "log debugging lines"},
			&cli.BoolFlag{Name: "V", Usage: "log every request"},
			&cli.BoolFlag{Name: "DV", Usage: "both"},
			&cli.BoolFlag{Name: "dump", Usage: "print the effective options and exit"},
		},
		Action: run,
	}
}

func run(ctx context.Context, cmd *cli.Command) error {
	if cmd.Args().Present() {
		return usage.Errorf("unexpected argument %q", cmd.Args().First())
	}
	if cmd.IsSet("nsc") && cmd.IsSet("dir") {
		return usage.Errorf("-nsc and -dir are mutually exclusive")
	}
	load := func() (*accountserver.Options, error) { return options(cmd) }
	if cmd.Bool("dump") {
		o, err := load()
		if err != nil {
			return err
		}
		_, err = fmt.Fprintln(cmd.Root().Writer, o)
		return err
	}
	reload := make(chan os.Signal, 1)
	signal.Notify(reload, syscall.SIGHUP)
	defer signal.Stop(reload)
	return accountserver.Run(ctx, load, reload, cmd.Root().ErrWriter)
}

// options reads the file and applies the flags to it.
func options(cmd *cli.Command) (*accountserver.Options, error) {
	o := accountserver.Default()
	if file := cmd.String("c"); file != "" {
		loaded, report, err := accountserver.Load(file, os.LookupEnv)
		if err != nil {
			return nil, err
		}
		if err := report.Err(); err != nil {
			return nil, err
		}
		fmt.Fprint(cmd.Root().ErrWriter, report)
		o = loaded
	}
	if folder := cmd.String("nsc"); folder != "" {
		o.Store.NSC, o.OperatorFile = folder, ""
	}
	if folder := cmd.String("dir"); folder != "" {
		o.Store.Dir, o.Store.NSC = folder, ""
	}
	for flag, target := range map[string]*string{
		"operator": &o.OperatorFile, "creds": &o.NATS.UserCredentials, "primary": &o.Replication.Primary,
	} {
		if text := cmd.String(flag); text != "" {
			*target = text
		}
	}
	if urls := cmd.String("nats"); urls != "" {
		o.NATS.Servers = strings.Split(urls, ",")
	}
	o.Store.ReadOnly = o.Store.ReadOnly || cmd.Bool("ro")
	o.Logging.Debug = o.Logging.Debug || cmd.Bool("D") || cmd.Bool("DV")
	o.Logging.Trace = o.Logging.Trace || cmd.Bool("V") || cmd.Bool("DV")
	return o, setAddress(o.HTTP, cmd.String("hp"))
}

// setAddress applies the flag -hp.
func setAddress(h *accountserver.HTTP, text string) error {
	if text == "" {
		return nil
	}
	host, port, err := net.SplitHostPort(text)
	if err != nil {
		return usage.Errorf("-hp: %v", err)
	}
	number, err := strconv.ParseInt(port, 10, 32)
	if err != nil || number < -1 || number > 65535 {
		return usage.Errorf("-hp: %s is not a valid port", port)
	}
	h.Host, h.Port = host, number
	return nil
}
