package store

import (
	"context"
	"errors"
	"fmt"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/stopped"
	"github.com/trellismq/trellis/cmd/commands/internal/terminal"
	"github.com/trellismq/trellis/plugins/jetstream"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
)

// streamImport imports the backups of one or more streams into an account: all of them, or after a failure none.
type streamImport struct {
	cmd     *cli.Command
	account *jetstream.UnservedAccount
	notes   []string // on what is not imported as it was; printed after success
}

// importStreams imports the backup of a stream or of an account.
func (s *storeSet) importStreams(ctx context.Context, cmd *cli.Command) error {
	var backups []streamBackup
	err := stopped.AsInvoker(func() (err error) {
		backups, err = readStreamBackups(cmd.String("from"))
		return err
	})
	if err != nil {
		return err
	}
	to, err := s.target(ctx, cmd.String("store"))
	if err != nil {
		return err
	}
	im := &streamImport{cmd: cmd}
	stores, account := persistentOnly{streamhost.NewStoreSet(s), s}, cmd.String("account")
	err = s.streams(ctx, account, stores, to.store.Name(), func(a *jetstream.UnservedAccount) (err error) {
		im.account = a
		backups, err = im.choose(backups)
		if err != nil {
			return err
		}
		return im.importAll(ctx, backups)
	})
	if err != nil {
		return err
	}
	announceAccount(cmd, account)
	for _, b := range backups {
		printStream(cmd, "imported", b.request)
	}
	for _, note := range im.notes {
		fmt.Fprintln(cmd.Root().ErrWriter, note)
	}
	return nil
}

// choose returns the backups to import, before anything is written.
func (im *streamImport) choose(backups []streamBackup) (chosen []streamBackup, err error) {
	for _, b := range backups {
		config := &b.request.Config
		switch exists := im.account.Exists(config.Name); {
		case exists && im.cmd.Bool("skip-existing"):
			im.note("skipped stream %s: it exists", config.Name)
		case exists:
			return nil, fmt.Errorf("%s: stream name %q is already in use; --skip-existing leaves it as it is",
				b.dir, config.Name)
		case config.Storage == api.MemoryStorage && len(backups) == 1:
			return nil, fmt.Errorf("%s: a stream in memory can only be restored into a running server", b.dir)
		case config.Storage == api.MemoryStorage:
			im.note("skipped stream %s: it is kept in memory; once the server runs, use: nats stream restore %s",
				config.Name, b.dir)
		default:
			if config.Replicas > 1 {
				im.note("stream %s had %d replicas and now has 1", config.Name, config.Replicas)
				config.Replicas = 1
			}
			chosen = append(chosen, b)
		}
	}
	return chosen, nil
}

func (im *streamImport) note(format string, args ...any) {
	im.notes = append(im.notes, fmt.Sprintf(format, args...))
}

func (im *streamImport) importAll(ctx context.Context, backups []streamBackup) error {
	progress := newBar(im.cmd.Root().ErrWriter)
	defer progress.end()
	for i, b := range backups {
		if err := im.importOne(ctx, b, progress); err != nil {
			return errors.Join(err, im.rollBack(context.WithoutCancel(ctx), backups[:i]))
		}
	}
	return nil
}

func (im *streamImport) importOne(ctx context.Context, b streamBackup, progress *bar) error {
	file, err := openInput(b.archive)
	if err != nil {
		return err
	}
	defer file.Close()
	b.request.State, err = im.account.Import(ctx, b.request, file, progress.stream)
	if err != nil {
		return fmt.Errorf("%s: %w", b.archive, err)
	}
	return nil
}

// rollBack deletes the streams that were imported before a failure.
func (im *streamImport) rollBack(ctx context.Context, imported []streamBackup) error {
	var errs []error
	for _, b := range imported {
		if err := im.account.Delete(ctx, b.request.Config.Name); err != nil {
			errs = append(errs, fmt.Errorf("stream %q is complete and stays: %w", b.request.Config.Name, err))
		}
	}
	if len(errs) == 0 && len(imported) > 0 {
		fmt.Fprintf(im.cmd.Root().ErrWriter, "rolled back %s\n", terminal.Counted(len(imported), "stream"))
	}
	return errors.Join(errs...)
}
