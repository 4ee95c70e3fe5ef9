package deployment

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/host/observe"
)

func historyCommand() *cli.Command {
	return &cli.Command{
		Name:      "history",
		Usage:     "show the versions of a deployed transform",
		ArgsUsage: "[NAME]",
		Description: `Shows who changed the transform and when, oldest first, and the options of the current version.
Without a name, it lists the deployed transforms.

   trellis plugin history redact`,
		Flags:  serverFlags(),
		Action: printing(runHistory),
	}
}

func runHistory(ctx context.Context, cmd *cli.Command) (outcome, error) {
	if cmd.Args().Len() > 1 {
		return nil, usage.Errorf("unexpected argument %q", cmd.Args().Get(1))
	}
	c, conn, err := dial(ctx, cmd)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	request := api.Request{Name: cmd.Args().First(), Owner: cmd.String("owner")}
	if !cmd.Args().Present() {
		all, err := c.List(ctx, request)
		if err != nil {
			return nil, err
		}
		return listing{append([]api.Deployment{}, all...)}, nil
	}
	deployment, err := c.History(ctx, request)
	if err != nil {
		return nil, err
	}
	return history{deployment}, nil
}

// history is the outcome of the command with a name.
type history struct{ *api.Deployment }

func (h history) print(w io.Writer) error {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "TIME\tACTION\tVERSION\tMODULE\tSOURCE\tBY")
	for _, c := range h.History {
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\n",
			c.Time.UTC().Format(time.RFC3339), observe.Text(string(c.Action)), columns(c.Version), author(c))
	}
	if err := table.Flush(); err != nil {
		return err
	}
	if h.Current == nil {
		_, err := fmt.Fprintln(w, "Current: none")
		return err
	}
	options, err := readable(h.Current.Options)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(w, "Current: %s\nOptions: %s\n", describe(h.Current), observe.Text(options))
	return err
}

// readable returns options as one line of JSON, without the escapes that the server puts in place of the wildcard >.
func readable(options api.Options) (string, error) {
	encoded, err := json.Marshal(options)
	if err != nil {
		return "", err
	}
	decoder := json.NewDecoder(bytes.NewReader(encoded))
	decoder.UseNumber()
	var decoded any
	if err := decoder.Decode(&decoded); err != nil {
		return "", err
	}
	var line strings.Builder
	encoder := json.NewEncoder(&line)
	encoder.SetEscapeHTML(false)
	err = encoder.Encode(decoded)
	return strings.TrimSpace(line.String()), err
}

// author returns who made a change, or why the server did.
func author(c api.Change) string {
	switch {
	case c.Reason != "":
		return observe.Text("server " + c.Server + ": " + c.Reason)
	case c.User == "":
		return observe.Text(cmp.Or(c.Account, "-"))
	}
	return observe.Text(c.User + " (" + c.Account + ")")
}

// columns returns the number, the module and the source of a version, separated by tabs.
func columns(v *api.Version) string {
	if v == nil {
		return "-\t-\t-"
	}
	return strconv.FormatUint(v.Number, 10) + "\t" + identity(v) + "\t" + observe.Text(cmp.Or(v.Source, "-"))
}

// listing is the outcome of the command without a name.
type listing struct {
	Deployments []api.Deployment `json:"deployments"`
}

func (l listing) print(w io.Writer) error {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "NAME\tVERSION\tMODULE\tSOURCE")
	for _, d := range l.Deployments {
		fmt.Fprintf(table, "%s\t%s\n", qualified(d.Name, d.Owner), columns(d.Current))
	}
	return table.Flush()
}
