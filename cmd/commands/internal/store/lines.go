package store

import (
	"context"
	"fmt"
	"io"
	"math"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/datafile"
	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/store/transfer"
	"github.com/trellismq/trellis/sdk/storage"
)

func exportCommand(drivers daemon.Drivers) *cli.Command {
	return &cli.Command{
		Name:  "export",
		Usage: "export a stream as an archive, or a log as JSON lines",
		Description: `A stream, or the log of its messages without --lines, becomes a folder for "nats stream ` +
			`restore", with its consumers. Any other log becomes JSON lines: a description, then each record with ` +
			`sequence, time (RFC 3339 with nanoseconds), subject, and base64 header and payload.

   trellis store export -c server.conf --stream ORDERS --out orders
   trellis store export -c server.conf --log ORDERS --lines > orders.jsonl`,
		Flags: []cli.Flag{
			configFlag(), hereFlag(), storeFlag(),
			accountFlag(),
			&cli.StringFlag{Name: "stream", Usage: "`NAME` of the stream to write"},
			&cli.StringFlag{Name: "log", Usage: "`LOG` to write: its id, its label or the name of its stream"},
			&cli.BoolFlag{Name: "lines", Usage: "write lines of JSON even if the log is a stream"},
			&cli.StringFlag{
				Name:      "out",
				TakesFile: true,
				Usage:     "`FILE` to write; standard output if it is - or not set. For a stream, the folder to make",
			},
		},
		Action: action(drivers, reads, func(ctx context.Context, cmd *cli.Command, s *storeSet) error {
			if (cmd.String("stream") == "") == (cmd.String("log") == "") {
				return usage.Errorf("give either --stream or --log")
			}
			if cmd.String("log") != "" {
				return s.exportLog(ctx, cmd)
			}
			if cmd.IsSet("store") || cmd.Bool("lines") {
				return usage.Errorf("--store and --lines require --log")
			}
			return s.exportStream(ctx, cmd, cmd.String("account"), cmd.String("stream"))
		}),
	}
}

// exportLog writes the archive of the stream whose messages a log holds, or else lines.
func (s *storeSet) exportLog(ctx context.Context, cmd *cli.Command) error {
	if err := s.checkDefaultStore(ctx, cmd); err != nil {
		return err
	}
	opened, err := s.source(ctx, cmd.String("store"))
	if err != nil {
		return err
	}
	if len(s.otherStores(opened.Name())) > 0 { // otherwise the output is only the lines
		announceSource(cmd, opened.Name())
	}
	session, _ := opened.Session()
	streams, err := engine.Names(ctx, session)
	if err != nil && !cmd.Bool("lines") { // lines can be saved from a store whose documents are damaged
		return fmt.Errorf("%w; --lines needs no documents", err)
	}
	inStore := byAccount(streams, jetStreamKind)
	if account := cmd.String("account"); len(inStore[account]) == 0 && !s.mayHaveAccount(account) {
		return inStore.adviseOnAccount(cmd, cmd.String("log"), s.notEnabled(account))
	}
	l, err := logOf(ctx, opened, cmd.String("log"), func(id storage.LogID) bool {
		return streams[id].Stream == cmd.String("log") && streams[id].Account == cmd.String("account")
	})
	if err != nil {
		return inStore.adviseOnAccount(cmd, cmd.String("log"), err)
	}
	name, ok := streams[l.ID]
	if !ok || cmd.Bool("lines") {
		return s.exportLines(ctx, cmd, session, l)
	}
	if where, ok := s.catalogue.Where(l.ID); ok && where != opened.Name() {
		return fmt.Errorf("stream %q is served from store %q: give that as --store, or use --lines for this copy",
			name.Stream, where)
	}
	return s.exportStream(ctx, cmd, name.Account, name.Stream)
}

func (s *storeSet) exportLines(ctx context.Context, cmd *cli.Command, from storage.Reader, l *storage.LogInfo) error {
	progress := newBar(cmd.Root().ErrWriter)
	defer progress.end()
	export := func(to *datafile.Output) error { return transfer.Export(ctx, from, l, to, progress.show) }
	if cmd.String("out") == "" {
		return datafile.WriteStandard(ctx, cmd.Root().Writer, s.disks(), export)
	}
	return writeOut(ctx, cmd, s.disks(), export)
}

func importCommand(drivers daemon.Drivers) *cli.Command {
	return &cli.Command{
		Name:  "import",
		Usage: "import backups of streams, a log, or a store of nats-streaming-server",
		Description: `A folder comes from export, "nats stream backup" or "nats account backup", a file from export.
The streams or the log must not exist yet. After an error, nothing is imported.

   trellis store import -c server.conf --from orders
   trellis store import -c server.conf --account SHOP --from shop-backup
   trellis store import -c server.conf --store archive --from orders.jsonl

A store of nats-streaming-server is only read, and is imported completely or not at all.
Without --from, it is the one that the streaming block names.

   trellis store import -c server.conf --from /data/stan
   trellis store import -c server.conf --sql-driver postgres --from "dbname=stan"`,
		Flags: append([]cli.Flag{
			configFlag(), hereFlag(), storeFlag(),
			accountFlag(),
			&cli.StringFlag{Name: "from", TakesFile: true, Usage: "`FILE` or folder to read; - is standard input"},
			&cli.BoolFlag{Name: "skip-existing", Usage: "skip streams that exist, as after an interrupted import"},
		}, streamingFlags()...),
		Action: action(drivers, creates, func(ctx context.Context, cmd *cli.Command, s *storeSet) error {
			if source, err := s.streamingSource(ctx, cmd); err != nil {
				return err
			} else if source != nil {
				defer source.Close()
				return s.importStreaming(ctx, cmd, source)
			}
			if isFolder(cmd.String("from")) {
				return s.importStreams(ctx, cmd)
			}
			return s.importLines(ctx, cmd)
		}),
	}
}

// unknownSize stands in for the bytes of an import, which are known only once it has begun.
const unknownSize = 8 << 20

func (s *storeSet) importLines(ctx context.Context, cmd *cli.Command) error {
	ctx, release := cancelOnHangup(ctx)
	defer release()
	name := cmd.String("from")
	if account := cmd.String("account"); !s.mayHaveAccount(account) {
		return s.notEnabled(account)
	}
	if cmd.IsSet("account") {
		fmt.Fprintln(s.notes, "warning: --account has no effect, because a log belongs to no account")
	}
	in, err := s.openTwice(ctx, cmd, name)
	if err != nil {
		return err
	}
	defer in.Close()
	to, err := s.target(ctx, cmd.String("store"))
	if err != nil {
		return err
	}
	var report *transfer.Report
	need := spaceNeed{disks: s.disks(), written: map[string]int64{to.store.Name(): unknownSize}}
	noBackups := map[*store.Store][]storeBackup{to.store: nil}
	err = s.withUndo(ctx, noBackups, need, func(guard func(target) transfer.Target) (err error) {
		progress := newBar(cmd.Root().ErrWriter)
		defer progress.end()
		lines := io.NewSectionReader(in.ReaderAt(), 0, math.MaxInt64)
		report, err = transfer.Import(ctx, lines, guard(to), progress.show)
		return err
	})
	if err != nil {
		return fmt.Errorf("%s: %w", datafile.Title(name), err)
	}
	printReport(cmd, "imported", report)
	return s.recordImported(to.store, report)
}
