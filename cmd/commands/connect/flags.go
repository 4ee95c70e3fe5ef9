package connect

import (
	"github.com/nats-io/nats.go"
	"github.com/urfave/cli/v3"
)

// category is the heading of the flags in the help of a command.
const category = "Connection"

// Flags returns the flags of a command that connects. They are new each time,
// since a flag keeps its value.
func Flags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "server", Aliases: []string{"s"}, Value: nats.DefaultURL, Category: category,
			Sources: cli.EnvVars("NATS_URL"), Usage: "server `URL`, or a comma-separated list"},
		&cli.StringFlag{Name: "creds", Category: category, TakesFile: true,
			Sources: cli.EnvVars("NATS_CREDS"), Usage: "`FILE` of credentials: a JWT and its seed"},
		&cli.StringFlag{Name: "nkey", Category: category, TakesFile: true,
			Sources: cli.EnvVars("NATS_NKEY"), Usage: "`FILE` with the seed of a user"},
		&cli.StringFlag{Name: "user", Category: category,
			Sources: cli.EnvVars("NATS_USER"), Usage: "`NAME` of the user"},
		&cli.StringFlag{Name: "password", Aliases: []string{"pass"}, Category: category, HideDefault: true,
			Sources: cli.EnvVars("NATS_PASSWORD"), Usage: "`PASSWORD` of the user; prompted for on a terminal"},
		&cli.StringFlag{Name: "token", Category: category, HideDefault: true,
			Sources: cli.EnvVars("NATS_TOKEN"), Usage: "`TOKEN` to show"},
		&cli.StringFlag{Name: "tlscert", Category: category, TakesFile: true,
			Sources: cli.EnvVars("NATS_CERT"), Usage: "PEM `FILE` of the client's certificate"},
		&cli.StringFlag{Name: "tlskey", Category: category, TakesFile: true,
			Sources: cli.EnvVars("NATS_KEY"), Usage: "PEM `FILE` of its private key"},
		&cli.StringFlag{Name: "tlscacert", Aliases: []string{"tlsca"}, Category: category, TakesFile: true,
			Sources: cli.EnvVars("NATS_CA"), Usage: "PEM `FILE` of the CAs for the server's certificate"},
		&cli.BoolFlag{Name: "tlsfirst", Category: category, Usage: "begin with the TLS handshake, for handshake_first"},
		&cli.BoolFlag{Name: "insecure", Category: category, Usage: "do not verify the server's certificate"},
		&cli.StringFlag{Name: "inbox-prefix", Category: category,
			Usage: "receive replies below this `SUBJECT`, for a user who may not subscribe to all of _INBOX"},
	}
}
