package store

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/datafile"
	"github.com/trellismq/trellis/cmd/commands/internal/terminal"
	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/plugins/streams/serverbackup"
	"github.com/trellismq/trellis/plugins/streams/store/transfer"
)

// This file lets inspect and verify work on a backup.

// orBackup gives a command the flag --from, with which it verifies a backup and prints it. A configuration then only
// gives it keys.
func orBackup(
	command *cli.Command, drivers daemon.Drivers, print func(*cli.Command, *serverbackup.Archive) error,
) *cli.Command {
	for _, flag := range command.Flags {
		if text, ok := flag.(*cli.StringFlag); ok && text.Name == "c" {
			text.Required = false
		}
	}
	command.Flags = append(command.Flags, &cli.StringFlag{
		Name: "from", TakesFile: true, Usage: "backup `FILE` to read in place of the stores; - is standard input",
	}, keyFileFlag())
	command.Description += fmt.Sprintf("\n   trellis store %s --from server.backup", command.Name)
	onStores := command.Action
	command.Action = func(ctx context.Context, cmd *cli.Command) error {
		if !cmd.IsSet("from") && cmd.IsSet("c") && !cmd.IsSet(keyFileFlagName) {
			return onStores(ctx, cmd)
		}
		if err := checkBackupFlags(cmd); err != nil {
			return err
		}
		keys, err := backupKeys(cmd, drivers)
		if err != nil {
			return err
		}
		archive, err := readBackup(ctx, cmd, cmd.String("from"), keys)
		if err != nil {
			return err
		}
		return print(cmd, archive)
	}
	return command
}

func checkBackupFlags(cmd *cli.Command) error {
	switch {
	case cmd.Args().Present():
		return usage.Errorf("unexpected argument %q", cmd.Args().First())
	case cmd.String("from") == "" && cmd.IsSet(keyFileFlagName):
		return usage.Errorf("--key-file requires --from")
	case cmd.String("from") == "":
		return usage.Errorf(`Required flag "c" not set: give -c for the stores of a server, or --from for a backup`)
	case slices.ContainsFunc([]string{"here", "socket", "store"}, cmd.IsSet):
		return usage.Errorf("--from reads a whole backup, and no server: leave out --here, --socket and --store")
	}
	return nil
}

// readBackup verifies a backup in one pass.
func readBackup(ctx context.Context, cmd *cli.Command, name string, keys transfer.Keys) (*serverbackup.Archive, error) {
	in, err := datafile.Open(ctx, name, cmd.Root().Reader)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	archive, err := verifyBackup(ctx, in, keys, newBarOrLines(cmd.Root().ErrWriter))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", datafile.Title(name), err)
	}
	return archive, nil
}

func printVerified(cmd *cli.Command, archive *serverbackup.Archive) error {
	printParts(cmd.Root().Writer, "verified", archive)
	return nil
}

// printParts prints a line for each part of a backup, and for what it leaves out.
func printParts(out io.Writer, done string, archive *serverbackup.Archive) {
	for _, part := range archive.Stores {
		if archive.IsServer {
			fmt.Fprintf(out, "%s %v: %s\n", done, part.Part, summary(part.Report))
		} else {
			fmt.Fprintln(out, done, summary(part.Report))
		}
	}
	if archive.Accounts > 0 {
		fmt.Fprintf(out, "%s the account resolver: %s\n", done, terminal.Counted(archive.Accounts, "file"))
	}
	printLeftOut(out, archive)
}

func printLeftOut(out io.Writer, archive *serverbackup.Archive) {
	for _, line := range archive.LeftOut {
		fmt.Fprintln(out, "not in this backup:", printable.Line(line))
	}
}

// backupListing is the output of `inspect --from --json`.
type backupListing struct {
	Kind         string                `json:"kind"` // "server" or "store"
	Time         time.Time             `json:"time,omitzero"`
	Accounts     []string              `json:"accounts"` // those with streams
	Streams      []serverbackup.Stream `json:"streams"`
	Stores       []storeListing        `json:"stores"`
	AccountFiles int                   `json:"account_files"`
	LeftOut      []string              `json:"left_out,omitempty"`
}

type storeListing struct {
	Name      string `json:"name,omitempty"`
	Logs      int    `json:"logs"`
	Records   uint64 `json:"records"`
	Bytes     uint64 `json:"bytes"`
	Documents uint64 `json:"documents"`
	Sealed    bool   `json:"sealed,omitempty"`
}

func listBackup(archive *serverbackup.Archive) backupListing {
	l := backupListing{
		Kind: "store", Time: archive.Time, AccountFiles: archive.Accounts, LeftOut: archive.LeftOut,
		Accounts: []string{}, Streams: []serverbackup.Stream{}, Stores: []storeListing{},
	}
	if archive.IsServer {
		l.Kind = "server"
	}
	for _, part := range archive.Stores {
		r := part.Report
		listing := storeListing{part.Store, len(r.Logs), r.Records, r.Bytes, r.Documents, part.IsSealed}
		l.Stores = append(l.Stores, listing)
		l.Streams = append(l.Streams, part.Streams...)
	}
	slices.SortStableFunc(l.Streams, func(a, b serverbackup.Stream) int {
		return cmp.Or(cmp.Compare(a.Account, b.Account), cmp.Compare(a.Name, b.Name))
	})
	for _, stream := range l.Streams {
		l.Accounts = append(l.Accounts, stream.Account)
	}
	l.Accounts = slices.Compact(l.Accounts)
	return l
}

func printListing(cmd *cli.Command, archive *serverbackup.Archive) error {
	out, listing := cmd.Root().Writer, listBackup(archive)
	if cmd.Bool("json") {
		encoder := json.NewEncoder(out)
		encoder.SetIndent("", "  ")
		return encoder.Encode(listing)
	}
	if listing.Time.IsZero() {
		fmt.Fprintf(out, "backup of a %s; it does not record its time\n", listing.Kind)
	} else {
		fmt.Fprintf(out, "backup of a %s, taken at %s\n", listing.Kind, listing.Time.Format(time.RFC3339))
	}
	printParts(out, "has", archive)
	if len(listing.Streams) == 0 {
		return nil
	}
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "\nACCOUNT\tSTREAM\tSTORE\tMESSAGES\tSIZE\tCONSUMERS\tLAST MESSAGE")
	for _, s := range listing.Streams {
		last := "-"
		if !s.LastTime.IsZero() {
			last = s.LastTime.Format(time.RFC3339)
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%d\t%s\t%d\t%s\n", printable.Line(s.Account), printable.Line(s.Name),
			printable.Line(cmp.Or(s.Store, "-")), s.Messages, size(s.Bytes), s.Consumers, last)
	}
	return table.Flush()
}
