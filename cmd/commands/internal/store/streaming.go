package store

import (
	"context"
	"errors"
	"fmt"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/stopped"
	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/plugins/migration/stan"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
)

// streamingFlags are the flags of import that apply to a store of nats-streaming-server.
func streamingFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{
			Name: "sql-driver", Usage: "`NAME` (postgres or mysql) that makes --from the source of an SQL store",
		},
		&cli.StringFlag{Name: "raft-log", Usage: "`DIR` that a cluster node has as its log_path"},
		&cli.BoolFlag{Name: "messages-only", Usage: "import a cluster node without its Raft log and subscriptions"},
		&cli.BoolFlag{Name: "keep-undecryptable", Usage: "copy messages that cannot be decrypted as they are"},
	}
}

// streamingSource returns the store of nats-streaming-server that the flags name, or nil if they name something else.
func (s *storeSet) streamingSource(ctx context.Context, cmd *cli.Command) (stan.Source, error) {
	from := cmd.String("from")
	if driver := cmd.String("sql-driver"); driver != "" {
		return stan.Database(driver, from)
	}
	if from == "" {
		if c := s.options.Streaming; c != nil {
			if source, err := stan.ConfiguredSource(c); source != nil || err != nil {
				return source, err
			}
		}
		return nil, usage.Errorf("--from is required unless the streaming block names a file store or a database")
	}
	if !isFolder(from) {
		return nil, nil
	}
	var backups []string
	err := stopped.AsInvoker(func() (err error) {
		backups, err = streamFolders(from)
		return err
	})
	if err != nil || len(backups) > 0 {
		return nil, err
	}
	source := stan.Dir(from)
	if fingerprint, err := source.Fingerprint(ctx); fingerprint == "" {
		return nil, err
	}
	return source, nil
}

// importStreaming imports a store of nats-streaming-server into the store with the streaming role.
func (s *storeSet) importStreaming(ctx context.Context, cmd *cli.Command, from stan.Source) (err error) {
	c, name := s.options.Streaming, s.plan.Of(store.Streaming)
	switch {
	case c == nil:
		return fmt.Errorf("to import %v, the configuration needs a streaming block", from)
	case cmd.IsSet("store") || cmd.IsSet("account"):
		return usage.Errorf("--store and --account do not apply to NATS Streaming data")
	case cmd.IsSet("raft-log") && cmd.Bool("messages-only"):
		return usage.Errorf("--raft-log and --messages-only exclude each other")
	case s.plan.Standby != nil:
		return errors.New("remove ft_group for the import, or let the first active server import at its start")
	}
	if err := s.openRest(ctx); err != nil {
		return err
	}
	if err := checkPersistent(s.Store(name)); err != nil {
		return err
	}
	s.announce(name)
	e, err := engine.Open(ctx, engine.Options{Stores: streamhost.NewStoreSet(s), Log: s.log})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, e.Close(context.WithoutCancel(ctx))) }()
	progress := newBar(cmd.Root().ErrWriter)
	defer progress.end()
	o := stan.ConfiguredOptions(c)
	o.Log = s.log
	o.MessagesOnly = cmd.Bool("messages-only")
	o.KeepUndecryptable = cmd.Bool("keep-undecryptable")
	o.RaftLog, o.Progress = cmd.String("raft-log"), progress.channel
	summary, err := stan.Import(ctx, from, stan.ConfiguredTarget(c, s.plan, e), o)
	progress.end()
	switch {
	case errors.Is(err, stan.ErrImported):
		fmt.Fprintf(cmd.Root().Writer, "%v has been imported already\n", from)
	case err != nil:
		return fmt.Errorf("cannot import %v: %w", from, err)
	default:
		fmt.Fprintf(cmd.Root().Writer, "imported %v (%v)\n", from, summary)
	}
	return nil
}
