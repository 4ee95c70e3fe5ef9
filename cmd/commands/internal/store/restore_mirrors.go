package store

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/cmd/commands/internal/backupstream"
	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/serverbackup"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/storage"
)

// This file names the streams that mirror a restored one. They cannot store a sequence twice.

// noteMirrors adds a warning about the streams of the account that mirror the restored stream.
func (r *streamRestore) noteMirrors(configs []api.StreamConfig, err error) {
	if err != nil {
		r.notes = append(r.notes, fmt.Sprintf("warning: a mirror of it stops if it has messages after sequence %d, "+
			"and the streams could not be listed: %v", r.Last, err))
		return
	}
	isRestored := func(source *api.StreamSource) bool { return source.Name == r.Name && source.External == nil }
	var mirrors []string
	for _, c := range configs {
		if c.Mirror != nil && isRestored(c.Mirror) {
			mirrors = append(mirrors, c.Name)
		}
	}
	slices.Sort(mirrors)
	if len(mirrors) > 0 {
		r.notes = append(r.notes, fmt.Sprintf("warning: %s: each mirrors %s, and stops if it has messages after "+
			"sequence %d. `trellis doctor` then says what to do",
			printable.List(mirrors), printable.Line(r.Name), r.Last))
	}
}

// runningConfigs lists the streams of the connection's account.
func runningConfigs(ctx context.Context, conn *nats.Conn) (configs []api.StreamConfig, _ error) {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	conn.SetErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) { fail(err) })
	for {
		body := fmt.Appendf(nil, `{"offset":%d}`, len(configs))
		answer, err := request(ctx, conn, api.Subject("", "STREAM.LIST"), body, restoreTimeout)
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		var page api.StreamListResponse
		if err == nil {
			err = api.DecodeResponse(answer, &page)
		}
		if err != nil {
			return nil, err
		}
		for _, info := range page.Streams {
			configs = append(configs, info.Config)
		}
		if len(page.Streams) == 0 || len(configs) >= page.Total {
			return configs, nil
		}
	}
}

// storedConfigs lists the streams of an account in the open stores.
func (s *storeSet) storedConfigs(ctx context.Context, account string) (configs []api.StreamConfig, _ error) {
	visit := func(d *storage.Document) error {
		stream, err := decodeStoredStream(d)
		if stream != nil && stream.Account == account {
			configs = append(configs, stream.config)
		}
		return err
	}
	for _, opened := range s.open {
		session, _ := opened.Session()
		if err := storage.EachDocument(ctx, session, visit); err != nil {
			return nil, err
		}
	}
	return configs, nil
}

// storedStream is a stream of JetStream in a store. Only its ID, names and configuration are set.
type storedStream struct {
	serverbackup.Stream
	config api.StreamConfig
}

// decodeStoredStream returns nil for a document that does not describe a complete stream of JetStream.
func decodeStoredStream(d *storage.Document) (*storedStream, error) {
	var stored struct { // see the engine's streamDocument
		Name   struct{ Kind, Account, Stream string }
		Config []byte
	}
	if !serverbackup.IsStreamDocument(d.Key) {
		return nil, nil
	}
	if err := json.Unmarshal(d.Value, &stored); err != nil {
		return nil, err
	}
	if stored.Name.Kind != jetStreamKind || len(stored.Config) == 0 {
		return nil, nil
	}
	id, _ := store.StreamOfDocument(d.Key)
	stream := serverbackup.Stream{ID: id, Account: stored.Name.Account, Name: stored.Name.Stream, Config: stored.Config}
	config, err := backupstream.ConfigOf(&stream)
	if err != nil {
		return nil, err
	}
	return &storedStream{stream, config}, nil
}
