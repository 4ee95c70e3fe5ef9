package plugin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/connect"
	"github.com/trellismq/trellis/cmd/commands/internal/remedy"
	"github.com/trellismq/trellis/cmd/commands/internal/running"
	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/internal/base/hostnet"
	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/plugins/monitor"
)

func explainCommand() *cli.Command {
	return &cli.Command{
		Name:      "explain",
		Usage:     "show the transforms that apply to a subject, their order and their cost",
		ArgsUsage: "SUBJECT",
		Description: `Queries a running server through its admin socket, its monitoring port or its system account.
Costs are averages since the server started.

   trellis plugin explain orders.new -c server.conf
   trellis plugin explain orders.new --monitor http://localhost:8222
   trellis plugin explain orders.new --account SHOP --user admin`,
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "account", Usage: "`NAME` of the message's account; default: the global account"},
			&cli.StringFlag{
				Name: "kind",
				Usage: "`KIND` of the publishing or subscribing connection, as in allowed_connection_types; " +
					"default: STANDARD",
			},
			&cli.StringFlag{Name: "monitor", Usage: "`URL` of the monitoring port to query"},
			&cli.BoolFlag{Name: "json", Usage: "print the raw response"},
		}, connect.ServerFlags()...),
		Action: func(ctx context.Context, cmd *cli.Command) error {
			if cmd.Args().Len() != 1 {
				return usage.Errorf("exactly one subject is required")
			}
			if cmd.String("monitor") != "" {
				if err := connect.SkipContext(cmd, "--monitor chooses the server"); err != nil {
					return err
				}
			}
			o := monitor.TransformzOptions{
				Subject: cmd.Args().First(), Account: cmd.String("account"), Kind: strings.ToUpper(cmd.String("kind")),
			}
			ask := askServer
			if cmd.String("monitor") != "" {
				ask = askByHTTP
			}
			document, err := ask(ctx, cmd, o)
			if err != nil {
				return err
			}
			var applicable monitor.Transformz
			if err := json.Unmarshal(document, &applicable); err != nil {
				return fmt.Errorf("invalid response: %w", err)
			}
			if cmd.String("monitor") != "" {
				fmt.Fprintln(cmd.Root().ErrWriter, "note: --monitor neither checks the account nor names the others")
			}
			if o.Account == "" {
				defer reportOtherAccounts(cmd, applicable.OtherAccounts)
			}
			if cmd.Bool("json") {
				_, err := fmt.Fprintf(cmd.Root().Writer, "%s\n", document)
				return err
			}
			return explain(cmd.Root().Writer, o.Subject, applicable.Transforms)
		},
	}
}

// reportOtherAccounts says that the answer is about the default account, and how to ask about the others.
func reportOtherAccounts(cmd *cli.Command, others []string) {
	notes := cmd.Root().ErrWriter
	fmt.Fprintln(notes, "account:", config.DefaultAccount)
	if len(others) > 0 {
		fmt.Fprintf(notes, "not shown: the accounts with transforms of their own: %s%s\n", printable.List(others),
			remedy.ForEach(cmd, "account", others))
	}
}

// responseTimeout is how long a server may take to respond.
const responseTimeout = 5 * time.Second

func askByHTTP(ctx context.Context, cmd *cli.Command, o monitor.TransformzOptions) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, responseTimeout)
	defer cancel()
	page := strings.TrimSuffix(cmd.String("monitor"), "/") + "/transformz?" +
		url.Values{"subject": {o.Subject}, "account": {o.Account}, "kind": {o.Kind}}.Encode()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, page, nil)
	if err != nil {
		return nil, err
	}
	client := http.Client{Transport: &http.Transport{
		DialContext: hostnet.From(ctx).DialContext, Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true,
	}}
	answer, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	document, err := io.ReadAll(answer.Body)
	if err == nil && answer.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", answer.Status, strings.TrimSpace(string(document)))
	}
	return document, err
}

// askServer uses the admin socket if the flags name one, and otherwise the system account.
func askServer(ctx context.Context, cmd *cli.Command, o monitor.TransformzOptions) ([]byte, error) {
	if cmd.String("c") == "" && cmd.String("socket") == "" {
		return askByNATS(ctx, cmd, o)
	}
	return admin.WithResponse[json.RawMessage](wiring.Transformz).Ask(ctx, running.Server(cmd), o)
}

func askByNATS(ctx context.Context, cmd *cli.Command, o monitor.TransformzOptions) ([]byte, error) {
	dialer, err := connect.NewDialer(ctx, cmd)
	if err != nil {
		return nil, err
	}
	nc, err := dialer.Dial("trellis plugin explain")
	if err != nil {
		return nil, err
	}
	defer nc.Close()
	question, err := json.Marshal(o)
	if err != nil {
		return nil, err
	}
	// A request to all servers could be answered by one in another domain that shares the system account.
	subject := "$SYS.REQ.SERVER." + nc.ConnectedServerId() + "." + wiring.Transformz.Name()
	m, err := nc.Request(subject, question, responseTimeout)
	if errors.Is(err, nats.ErrNoResponders) || errors.Is(err, nats.ErrTimeout) {
		return nil, admin.NotServedError("no response: connect as a user of the system account, or use -c or --monitor")
	}
	if err != nil {
		return nil, err
	}
	var answer struct {
		Data  json.RawMessage `json:"data"`
		Error *struct {
			Description string `json:"description"`
		} `json:"error"`
	}
	if err := json.Unmarshal(m.Data, &answer); err != nil {
		return nil, fmt.Errorf("invalid response: %w", err)
	}
	if answer.Error != nil {
		return nil, errors.New(answer.Error.Description)
	}
	return answer.Data, nil
}

// explain prints transforms in the order in which they apply to a message.
func explain(out io.Writer, subject string, applicable []monitor.TransformInfo) error {
	if len(applicable) == 0 {
		_, err := fmt.Fprintf(out, "no transform applies to %s\n", subject)
		return err
	}
	rows := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(rows, "ON\tTRANSFORM\tDRIVER\tSEES\tANSWERS\tCOST")
	for _, t := range applicable {
		fmt.Fprintf(rows, "%s\t%s\t%s\t%s\t%s\t%s\n", t.On, t.Name, t.Driver, t.Subject, answers(&t), cost(&t))
	}
	return rows.Flush()
}

// answers describes a transform's result for the subject, as far as it is known.
func answers(t *monitor.TransformInfo) string {
	switch {
	case t.Answer == "skipped":
		return "skipped: renamed or discarded before"
	case len(t.Becomes) > 0 && t.Answer == "":
		return "by message; may become " + strings.Join(t.Becomes, " or ")
	case len(t.Becomes) > 0:
		return "becomes " + strings.Join(t.Becomes, " or ")
	case t.Answer != "":
		return t.Answer
	}
	return "by message"
}

func cost(t *monitor.TransformInfo) string {
	switch {
	case t.Answer == "skipped":
		return "none"
	case t.Answer != "":
		return "none: cached per subject"
	case t.MessageTime == 0:
		return "not measured yet"
	}
	return fmt.Sprintf("%v a message, %v a call", time.Duration(t.MessageTime), time.Duration(t.CallTime))
}
