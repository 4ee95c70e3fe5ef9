package migrate

import (
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/connect"
	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/internal/base/clientfiles"
	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/plugins/migration/online"
)

const (
	connectTimeout = 5 * time.Second
	reconnectWait  = 250 * time.Millisecond
)

// fileFlags lists the flags that each side has for its files, as pairs of a name and a description.
func fileFlags() [][2]string {
	return [][2]string{
		{"creds", "`FILE` of credentials: a JWT and its seed"},
		{"nkey", "`FILE` with the seed of a user"},
		{"tlscert", "PEM `FILE` of the client's certificate"},
		{"tlskey", "PEM `FILE` of its private key"},
		{"tlscacert", "PEM `FILE` of the CAs for the server's certificate"},
	}
}

// connectionFlags returns the flags of both sides, under two headings.
func connectionFlags(from, to string) (flags []cli.Flag) {
	for _, side := range [][2]string{{"from", from}, {"to", to}} {
		name, category := side[0], side[1]
		flags = append(flags, &cli.StringSliceFlag{
			Name: name, Category: category, HideDefault: true,
			Sources: cli.EnvVars("TRELLIS_MIGRATE_" + strings.ToUpper(name)),
			Usage:   "server `URL`, or a comma-separated list, with user and password or token",
		})
		flags = append(flags, &cli.StringSliceFlag{
			Name: name + "-context", Category: category,
			Usage: "connect as the nats command does with its context `NAME`, instead of the other flags of this side",
		})
		for _, f := range fileFlags() {
			flags = append(flags,
				&cli.StringSliceFlag{Name: name + "-" + f[0], Category: category, TakesFile: true, Usage: f[1]})
		}
		flags = append(flags, &cli.BoolFlag{
			Name: name + "-tlsfirst", Category: category, Usage: "begin with the TLS handshake, for handshake_first",
		})
	}
	return flags
}

// countPairs returns how many accounts the flags describe.
func countPairs(cmd *cli.Command) (int, error) {
	var names []string
	for _, side := range []string{"from", "to"} {
		names = append(names, side, side+"-context")
		for _, f := range fileFlags() {
			names = append(names, side+"-"+f[0])
		}
	}
	most := "from"
	for _, name := range names {
		if len(cmd.StringSlice(name)) > len(cmd.StringSlice(most)) {
			most = name
		}
	}
	pairs := len(cmd.StringSlice(most))
	for _, name := range names {
		if n := len(cmd.StringSlice(name)); n > 1 && n < pairs {
			return 0, usage.Errorf("--%s is given %d times, but --%s %d times", most, pairs, name, n)
		}
	}
	return pairs, nil
}

// valueOf returns the value of a flag for one pair.
func valueOf(cmd *cli.Command, name string, pair int) string {
	values := cmd.StringSlice(name)
	if len(values) == 0 {
		return ""
	}
	return values[min(pair, len(values)-1)]
}

// connectAll connects to both sides. A rollback goes on without the new one.
func connectAll(cmd *cli.Command, warn func(string)) (pairs []online.Pair, err error) {
	if err := checkContexts(cmd); err != nil {
		return nil, err
	}
	n, err := countPairs(cmd)
	if err != nil {
		return nil, err
	}
	needsTo := cmd.Name != "rollback"
	for i := range max(n, 1) {
		hasTo := hasSide(cmd, "to", i)
		if !hasSide(cmd, "from", i) || needsTo && !hasTo {
			return pairs, usage.Errorf("--from and --to are required")
		}
		from, err := dial(cmd, "from", i)
		if err != nil {
			return pairs, err
		}
		pairs = append(pairs, online.Pair{From: from})
		if !hasTo {
			warn("Without --to, the new side stays as it is. Keep clients away from it.")
			continue
		}
		pairs[i].To, err = dial(cmd, "to", i)
		if err != nil && needsTo {
			return pairs, err
		}
		if err != nil {
			warn(fmt.Sprintf("The new side stays as it is. Keep clients away from it: %v", err))
		}
	}
	return pairs, nil
}

func hasSide(cmd *cli.Command, side string, pair int) bool {
	return valueOf(cmd, side, pair) != "" || valueOf(cmd, side+"-context", pair) != ""
}

// reconnecting returns the options with which a connection outlasts a restart of its server.
func reconnecting() []nats.Option {
	return []nats.Option{
		nats.MaxReconnects(-1), nats.ReconnectWait(reconnectWait), nats.PingInterval(connectTimeout),
		nats.ReconnectBufSize(-1), // a request that was given up must not be sent later
	}
}

// checkContexts refuses the flags that would have no effect beside a side's context.
func checkContexts(cmd *cli.Command) error {
	for _, flag := range connectionFlags("", "") {
		name := flag.Names()[0]
		side, _, _ := strings.Cut(name, "-")
		if context := side + "-context"; name != context && cmd.IsSet(name) && cmd.IsSet(context) {
			return usage.Errorf("--%s cannot be combined with --%s, or with its variable", context, name)
		}
	}
	return nil
}

func dialContext(cmd *cli.Command, side, name string) (*nats.Conn, error) {
	dialer, err := connect.NewContextDialer(name)
	if err != nil {
		return nil, fmt.Errorf("--%s-context: %w", side, err)
	}
	conn, err := dialer.Dial(cmd.FullName(), reconnecting()...)
	if err != nil {
		return nil, fmt.Errorf("--%s-context: %w", side, err)
	}
	return conn, nil
}

func dial(cmd *cli.Command, side string, pair int) (*nats.Conn, error) {
	if name := valueOf(cmd, side+"-context", pair); name != "" {
		return dialContext(cmd, side, name)
	}
	file := func(name string) string { return valueOf(cmd, side+"-"+name, pair) }
	if (file("tlscert") == "") != (file("tlskey") == "") {
		return nil, usage.Errorf("--%s-tlscert and --%[1]s-tlskey must be used together", side)
	}
	options := append(reconnecting(), nats.Name(cmd.FullName()), nats.Timeout(connectTimeout),
		clientfiles.TLS(file("tlscert"), file("tlskey"), file("tlscacert")))
	if path := file("creds"); path != "" {
		options = append(options, clientfiles.Credentials(path))
	}
	if path := file("nkey"); path != "" {
		option, err := clientfiles.Nkey(path)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		options = append(options, option)
	}
	if cmd.Bool(side + "-tlsfirst") {
		options = append(options, nats.TLSHandshakeFirst())
	}
	servers := valueOf(cmd, side, pair)
	conn, err := nats.Connect(servers, options...)
	if err != nil {
		err = &connect.Error{Servers: redact.Servers(servers), Err: redact.Error(err)}
		return nil, fmt.Errorf("--%s: %w", side, err)
	}
	return conn, nil
}

func closeAll(pairs []online.Pair) {
	for _, pair := range pairs {
		pair.From.Close()
		if pair.To != nil {
			pair.To.Close()
		}
	}
}
