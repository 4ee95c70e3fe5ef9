package store

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
	"github.com/trellismq/trellis/sdk/storage"
)

func inspectCommand(drivers daemon.Drivers) *cli.Command {
	return &cli.Command{
		Name:  "inspect",
		Usage: "show the contents of the configured stores",
		Description: `Shows each store's driver, durability class and encryption, and its logs with any damage or ` +
			`truncation. It also reports stores that cannot be opened, and unconfigured stores that hold logs. The ` +
			`exit code is 0 only if every store could be opened. A running server also names the streams in each.

   trellis store inspect -c server.conf
   trellis store inspect -c server.conf --store main --json`,
		Flags: []cli.Flag{
			configFlag(), hereFlag(), socketFlag(),
			&cli.StringFlag{Name: "store", Usage: "`NAME` of the store to inspect; default: all"},
			&cli.BoolFlag{Name: "json", Usage: "print a JSON document"},
		},
		Action: orOnline(inspectOnline, action(drivers, reads, inspectStopped)),
	}
}

func inspectStopped(ctx context.Context, cmd *cli.Command, s *storeSet) error {
	found, err := s.inspect(ctx, cmd.String("store"))
	if len(found) == 0 && err != nil {
		return err
	}
	return cmp.Or(printStores(cmd, found), err)
}

type contents = streamhost.StoreContents

func inspectOnline(ctx context.Context, cmd *cli.Command, socket, _ string) error {
	var result streamhost.Inspection
	request := streamhost.InspectRequest{Store: cmd.String("store")}
	if err := module.Ask(ctx, socket, streamhost.Inspect.Name(), request, &result); err != nil {
		return fmt.Errorf("asking the running server: %w", err)
	}
	if err := printStores(cmd, result.Stores); err != nil || len(result.Failed) == 0 {
		return err
	}
	return fmt.Errorf("cannot be read: %s", strings.Join(result.Failed, ", "))
}

func printStores(cmd *cli.Command, stores []contents) error {
	out := cmd.Root().Writer
	if cmd.Bool("json") {
		encoder := json.NewEncoder(out)
		encoder.SetIndent("", "  ")
		return encoder.Encode(stores)
	}
	for i := range stores {
		printContents(out, &stores[i])
	}
	return nil
}

// inspect examines one store or all. It returns partial results along with an error.
func (s *storeSet) inspect(ctx context.Context, only string) ([]contents, error) {
	var all []contents
	var failed []string
	for _, p := range s.plan.Stores {
		if only != "" && p.Name != only {
			continue
		}
		c, err := s.inspectStore(ctx, p.Name)
		if err != nil {
			c.Offline = err.Error()
			c.Sealed = p.Master != nil && s.isUncreated(err)
		}
		if err != nil && !s.isUncreated(err) {
			failed = append(failed, p.Name)
		}
		c.Driver = p.Driver.Describe().Name
		for _, r := range store.Roles() {
			if s.plan.Of(r) == p.Name {
				c.Roles = append(c.Roles, r.String())
			}
		}
		all = append(all, c)
	}
	if only != "" && len(all) == 0 {
		return nil, fmt.Errorf("there is no store %q in the configuration", only)
	}
	missing := s.catalogue.Stores()
	for _, p := range s.plan.Stores {
		delete(missing, p.Name)
	}
	for _, name := range slices.Sorted(maps.Keys(missing)) {
		if only == "" {
			all = append(all, contents{Name: name, Offline: "it is not configured", LogsThere: missing[name]})
		}
	}
	if failed != nil {
		return all, fmt.Errorf("cannot be opened: %s", strings.Join(failed, ", "))
	}
	return all, nil
}

// inspectStore opens a store and lists its contents.
func (s *storeSet) inspectStore(ctx context.Context, name string) (contents, error) {
	c := contents{Name: name}
	opened, err := s.store(ctx, name)
	if err != nil {
		return c, err
	}
	err = c.Read(ctx, opened)
	return c, err
}

// printContents writes the contents as text.
func printContents(out io.Writer, c *contents) {
	fmt.Fprintf(out, "store %s", c.Name)
	if c.Driver != "" {
		fmt.Fprintf(out, " (%s)", c.Driver)
	}
	if len(c.Roles) > 0 {
		fmt.Fprintf(out, ", serves %s", strings.Join(c.Roles, ", "))
	}
	fmt.Fprintln(out)
	if c.Offline != "" {
		fmt.Fprintf(out, "  offline: %s\n", c.Offline)
		if c.LogsThere > 0 {
			fmt.Fprintf(out, "  logs in it: %d\n", c.LogsThere)
		}
		return
	}
	fmt.Fprintf(out, "  survives: %s   sealed: %v   documents: %d   logs: %d\n",
		c.Survives, c.Sealed, c.Documents, len(c.Logs))
	for _, name := range c.Streams {
		fmt.Fprintf(out, "  stream %s\n", printable.Line(name))
	}
	for i := range c.Damage {
		fmt.Fprintf(out, "  DAMAGED: %v\n", &storage.DamageError{Damage: c.Damage[i]})
	}
	if len(c.Logs) == 0 {
		return
	}
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(table, "  log\tfirst\tlast\trecords\tbytes\t  label\t")
	for _, l := range c.Logs {
		fmt.Fprintf(table, "  %s\t%d\t%d\t%d\t%s\t  %s\t\n", l.ID, l.First, l.Last, l.Count, size(l.Bytes), l.Label)
	}
	_ = table.Flush() // a write error cannot be reported
	for _, l := range c.Logs {
		if l.Cut != nil {
			fmt.Fprintf(out, "  CUT: log %s after %d, %d bytes; acknowledged records may be among them: %v\n",
				l.ID, l.Cut.After, l.Cut.Bytes, l.Cut.Acknowledged)
		}
		for _, r := range l.Damage {
			fmt.Fprintf(out, "  DAMAGED: log %s from %d to %d\n", l.ID, r.First, r.Last)
		}
	}
}
