package backupstream

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/jetstream"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/controller"
	"github.com/trellismq/trellis/plugins/streams/replication/replica"
	"github.com/trellismq/trellis/plugins/streams/serverbackup"
)

// StreamConfig returns the stream's configuration.
func (f *Found) StreamConfig() (api.StreamConfig, error) { return ConfigOf(&f.Stream) }

// ConfigOf decodes the configuration of a stream.
func ConfigOf(s *serverbackup.Stream) (api.StreamConfig, error) {
	var decoded api.StreamConfig
	if err := json.NewDecoder(bytes.NewReader(s.Config)).Decode(&decoded); err != nil { // a version may follow
		return decoded, fmt.Errorf("the configuration of stream %q: %w", s.Name, err)
	}
	return decoded, nil
}

// Archive loads the stream, and calls use with its archive. That is then written as fast as use reads it.
func (f *Found) Archive(
	ctx context.Context, log *slog.Logger, progress jetstream.Progress, use func(archive io.Reader) error,
) error {
	options := engine.Options{Stores: onlyStore{f.store}, Log: log, NoExpiry: true}
	if f.IsReplica {
		if err := applyRaftLog(ctx, options); err != nil {
			return fmt.Errorf("reading the replica in the backup: %w. Try the backup of another server", err)
		}
	}
	configured := optionsWith(f.Account)
	return jetstream.AtRest(ctx, configured, options, f.Account, "", func(a *jetstream.UnservedAccount) error {
		reader, writer := io.Pipe()
		exported := make(chan error, 1)
		go func() {
			_, err := a.Export(ctx, f.Name, writer, progress)
			_ = writer.CloseWithError(err) // never fails
			exported <- err
		}()
		err := use(reader)
		_ = reader.Close() // never fails
		if failure := <-exported; failure != nil && !errors.Is(failure, io.ErrClosedPipe) {
			return fmt.Errorf("reading the stream in the backup: %w", failure)
		}
		return err
	})
}

// optionsWith returns the options of a server that has one account, without limits.
func optionsWith(account string) *config.Options {
	o := config.Default()
	o.JetStream = &config.JetStream{Enabled: true, MaxMemory: config.Unset, MaxFile: config.Unset}
	o.Accounts = []*config.Account{{Name: account, JetStream: &config.AccountJetStream{
		MaxMemory: config.Unset, MaxStore: config.Unset, MaxStreams: config.Unset, MaxConsumers: config.Unset,
		MemoryMaxStreamBytes: config.Unset, DiskMaxStreamBytes: config.Unset, MaxAckPending: config.Unset,
	}}}
	return o
}

// applyRaftLog turns a replica into a stream that is not replicated, as a server outside its cluster would.
func applyRaftLog(ctx context.Context, options engine.Options) (err error) {
	e, err := engine.Open(ctx, options)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, e.Close(context.WithoutCancel(ctx))) }()
	for _, r := range e.Replicas() {
		stored, err := replica.Inspect(ctx, e, r)
		if err != nil {
			return err
		}
		alone := replica.Alone{
			Engine: e, Logger: slog.New(slog.DiscardHandler), Frontend: controller.Offline{}, Config: stored.Config,
		}
		if _, err := alone.Localize(ctx, stored); err != nil {
			return err
		}
	}
	return nil
}
