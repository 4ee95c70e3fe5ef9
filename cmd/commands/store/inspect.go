package store

import (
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
	"github.com/trellismq/trellis/plugins/store"
	"github.com/trellismq/trellis/sdk/storage"
)

func inspectCommand(drivers daemon.Drivers) *cli.Command {
	return &cli.Command{
		Name:  "inspect",
		Usage: "show the contents of the configured stores",
		Description: `Shows each store's driver, durability class and encryption, and its logs with any damage or ` +
			`truncation. It also reports stores that cannot be opened, and unconfigured stores that hold logs. The ` +
			`exit code is 0 only if every store could be opened.

   trellis store inspect -c server.conf
   trellis store inspect -c server.conf --store main --json`,
		Flags: []cli.Flag{
			configFlag(),
			&cli.StringFlag{Name: "store", Usage: "`NAME` of the store to inspect; default: all"},
			&cli.BoolFlag{Name: "json", Usage: "print a JSON document"},
		},
		Action: action(drivers, func(ctx context.Context, cmd *cli.Command, s *storeSet) error {
			found, err := s.inspect(ctx, cmd.String("store"))
			if len(found) == 0 && err != nil {
				return err
			}
			out := cmd.Root().Writer
			if cmd.Bool("json") {
				encoder := json.NewEncoder(out)
				encoder.SetIndent("", "  ")
				if err := encoder.Encode(found); err != nil {
					return err
				}
			} else {
				for i := range found {
					found[i].print(out)
				}
			}
			return err
		}),
	}
}

// contents is the output of inspect for one store.
type contents struct {
	Name      string           `json:"name"`
	Driver    string           `json:"driver,omitempty"`
	Survives  string           `json:"survives,omitempty"`
	Sealed    bool             `json:"sealed"`
	Offline   string           `json:"offline,omitempty"`
	Roles     []string         `json:"roles,omitempty"`
	Documents int              `json:"documents"`
	Logs      []logContents    `json:"logs,omitempty"`
	LogsThere int              `json:"logs_there,omitempty"` // of a store that is not configured
	Damage    []storage.Damage `json:"damage,omitempty"`
}

type logContents struct {
	ID     string          `json:"id"`
	Label  string          `json:"label,omitempty"`
	First  uint64          `json:"first"`
	Last   uint64          `json:"last"`
	Count  uint64          `json:"count"`
	Bytes  uint64          `json:"bytes"`
	Cut    *storage.Cut    `json:"cut,omitempty"`
	Damage []storage.Range `json:"damage,omitempty"`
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
	session, opening := opened.Session()
	c.Survives = opening.Class.String()
	c.Sealed = opened.Sealed()
	c.Damage = opening.Damage
	err = storage.EachLog(ctx, session, func(l *storage.LogInfo) error {
		c.Logs = append(c.Logs, logContents{l.ID.String(), l.Label, l.First, l.Last, l.Count, l.Bytes, l.Cut, l.Damage})
		return nil
	})
	if err == nil {
		err = storage.EachDocument(ctx, session, func(*storage.Document) error {
			c.Documents++
			return nil
		})
	}
	return c, err
}

// print writes the contents as text.
func (c *contents) print(out io.Writer) {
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
