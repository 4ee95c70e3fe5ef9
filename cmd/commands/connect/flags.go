package connect

import (
	"context"
	"slices"

	"github.com/nats-io/nats.go"
	"github.com/urfave/cli/v3"
)

// category is the heading of the flags in the help of a command.
const category = "Connection"

const passwordVariable = "NATS_PASSWORD"

// Flags returns the flags of a command that connects. They are new each time,
// since a flag keeps its value.
func Flags() []cli.Flag { return clientFlags(new(contextChoice)) }

func clientFlags(choice *contextChoice) []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "context", Category: category, Destination: &choice.name, Action: choice.check,
			Usage: "connect as the nats command does with its context `NAME`"},
		&cli.StringFlag{Name: "server", Aliases: []string{"s"}, Value: nats.DefaultURL, Category: category,
			Sources: choice.unlessChosen("NATS_URL"), Usage: "server `URL`, or a comma-separated list"},
		&cli.StringFlag{Name: "creds", Category: category, TakesFile: true,
			Sources: choice.unlessChosen("NATS_CREDS"), Usage: "`FILE` of credentials: a JWT and its seed"},
		&cli.StringFlag{Name: "nkey", Category: category, TakesFile: true,
			Sources: choice.unlessChosen("NATS_NKEY"), Usage: "`FILE` with the seed of a user"},
		&cli.StringFlag{Name: "user", Category: category,
			Sources: choice.unlessChosen("NATS_USER"), Usage: "`NAME` of the user"},
		&cli.StringFlag{Name: "password", Aliases: []string{"pass"}, Category: category, HideDefault: true,
			Sources: choice.unlessChosen(passwordVariable),
			Usage:   "`PASSWORD` of the user; prompted for on a terminal"},
		&cli.StringFlag{Name: "token", Category: category, HideDefault: true,
			Sources: choice.unlessChosen("NATS_TOKEN"), Usage: "`TOKEN` to show"},
		&cli.StringFlag{Name: "tlscert", Category: category, TakesFile: true,
			Sources: choice.unlessChosen("NATS_CERT"), Usage: "PEM `FILE` of the client's certificate"},
		&cli.StringFlag{Name: "tlskey", Category: category, TakesFile: true,
			Sources: choice.unlessChosen("NATS_KEY"), Usage: "PEM `FILE` of its private key"},
		&cli.StringFlag{Name: "tlscacert", Aliases: []string{"tlsca"}, Category: category, TakesFile: true,
			Sources: choice.unlessChosen("NATS_CA"), Usage: "PEM `FILE` of the CAs for the server's certificate"},
		&cli.BoolFlag{Name: "tlsfirst", Category: category, Usage: "begin with the TLS handshake, for handshake_first"},
		&cli.BoolFlag{Name: "insecure", Category: category, Usage: "do not verify the server's certificate"},
		&cli.StringFlag{Name: "inbox-prefix", Category: category,
			Usage: "receive replies below this `SUBJECT`, for a user who may not subscribe to all of _INBOX"},
	}
}

// contextChoice is the value of --context in one command.
type contextChoice struct {
	name string
	// excludes are the flags that choose a server in another way.
	excludes []string
}

func (c *contextChoice) check(_ context.Context, cmd *cli.Command, _ string) error {
	if slices.ContainsFunc(c.excludes, cmd.IsSet) {
		const exitUsage = 2
		return cli.Exit("--context cannot be combined with -c or --socket, which choose a server on this machine",
			exitUsage)
	}
	return nil
}

// unlessChosen returns a variable as the source of a flag. With a context, the variable counts as unset: what a shell
// has exported for one server must not redirect a command, or its credentials, that names another.
func (c *contextChoice) unlessChosen(variable string) cli.ValueSourceChain {
	return cli.NewValueSourceChain(outrankedVariable{cli.EnvVar(variable), variable, c})
}

// outrankedVariable is a [cli.EnvValueSource] that a context outranks.
type outrankedVariable struct {
	cli.ValueSource
	key    string
	choice *contextChoice
}

func (v outrankedVariable) IsFromEnv() bool { return true }
func (v outrankedVariable) Key() string     { return v.key }

func (v outrankedVariable) Lookup() (string, bool) {
	if v.choice.name != "" {
		return "", false
	}
	return v.ValueSource.Lookup()
}
