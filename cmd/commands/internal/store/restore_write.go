package store

import (
	"context"
	"fmt"
	"io"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/datafile"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/internal/base/shellword"
	"github.com/trellismq/trellis/plugins/streams/replication/deletions"
	"github.com/trellismq/trellis/plugins/streams/serverbackup"
	"github.com/trellismq/trellis/plugins/streams/store"
)

// This file holds the steps that the restores of a store and of a server share.

// restoredPart is the backup of a store with the store that gets it.
type restoredPart struct {
	storeBackup
	into *store.Planned
}

// restoreSpace checks the space for a restore once: before anything is created if all its stores are new, and
// otherwise when they are open.
type restoreSpace struct {
	spaceNeed
	checked bool
}

func (r *restoreSpace) checkIfAllNew(ctx context.Context, s *storeSet, parts []restoredPart) error {
	if s.mayHaveData() {
		return nil
	}
	return r.check(ctx, s, parts)
}

func (r *restoreSpace) check(ctx context.Context, s *storeSet, parts []restoredPart) (err error) {
	if r.checked {
		return nil
	}
	r.checked = true
	r.spaceNeed, err = s.estimateSpace(ctx, parts)
	if err != nil {
		return err
	}
	return s.checkSpace(r.spaceNeed)
}

// writeParts calls write, which restores the parts into their open stores, and prepares those for the next start.
func (s *storeSet) writeParts(
	ctx context.Context, out io.Writer, parts []restoredPart, need spaceNeed, write guardedWrite, report func(),
) error {
	backups, before := make(map[*store.Store][]storeBackup), make(map[*store.Store]messageLogs)
	for _, part := range parts {
		in := s.Store(part.into.Name)
		backups[in] = append(backups[in], part.storeBackup)
		logs, err := messageLogsOf(ctx, in)
		if err != nil {
			return err
		}
		before[in] = logs
	}
	if err := s.withUndo(ctx, backups, need, write); err != nil {
		return err
	}
	report()
	ctx = context.WithoutCancel(ctx) // the rest is short, and the server needs it
	for _, part := range parts {
		in := s.Store(part.into.Name)
		if err := s.finishRestore(ctx, out, in, before[in], part.Report); err != nil {
			return err
		}
	}
	for in := range backups {
		if err := s.settleLost(out, in, parts); err != nil {
			return err
		}
	}
	return nil
}

// reportDeletedStreams names the restored streams that the server's cluster has deleted, and will delete again.
func (s *storeSet) reportDeletedStreams(cmd *cli.Command, parts []restoredPart) {
	if !configured.Replicated(s.options) {
		return
	}
	deleted, err := deletions.Open(configured.StateDirectory(s.options))
	if err != nil {
		s.log.Warn("The list of deleted streams cannot be read", "error", err)
	}
	out, from := cmd.Root().Writer, cmd.String("from")
	if from == datafile.Standard {
		from = "FILE"
	}
	command := fmt.Sprintf("trellis store restore -c %s --from %s", shellword.Quote(cmd.String("c")),
		shellword.Quote(from))
	for _, part := range parts {
		for _, stream := range part.Streams {
			if deleted.Has(stream.ID) {
				fmt.Fprintf(out, "the cluster has deleted %s, and will delete it again. To get it back, start the "+
					"server and run: %s --account %s --stream %s\n", streamTitle(stream), command,
					shellword.Quote(printable.Line(stream.Account)), shellword.Quote(printable.Line(stream.Name)))
			}
		}
	}
	fmt.Fprintf(out, "a stream that a running cluster has deleted while this server was away comes back only with: "+
		"%s --stream NAME\n", command)
}

func streamTitle(stream serverbackup.Stream) string {
	return "stream " + printable.Line(diagnosis.StreamName(stream.Account, stream.Name))
}
