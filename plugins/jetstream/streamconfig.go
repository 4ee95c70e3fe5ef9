package jetstream

import (
	"context"
	"fmt"
	"time"

	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/internal/base/panics"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/document"
	"github.com/trellismq/trellis/plugins/jetstream/internal/intake"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// Bytes that a message counts for besides its subject, header and body. They match nats-server, so that limits and
// reported sizes do.
const (
	fileOverhead       = 30
	fileHeaderOverhead = 4 // in addition, for a message with a header
	memoryOverhead     = 16
)

// maxFirstSequence is the highest sequence that the engine gives to a message.
const maxFirstSequence uint64 = storage.MaxSequence - 1<<32

// compiledConfig is a stream's configuration with its compiled subject mappings. It is replaced, never modified.
type compiledConfig struct {
	*api.StreamConfig
	inputMapping     *intake.Mapping // subject_transform; nil if none
	republishMapping *intake.Mapping // nil if the stream republishes nothing
}

func compileConfig(config *api.StreamConfig) (*compiledConfig, error) {
	c := &compiledConfig{StreamConfig: config}
	var err error
	if c.inputMapping, err = intake.NewMapping(config.SubjectTransform); err != nil {
		return nil, err
	}
	if p := config.Republish; p != nil {
		c.republishMapping, err = intake.NewMapping(&api.SubjectTransform{Source: p.Source, Destination: p.Destination})
	}
	return c, err
}

// decodeStreamConfig decodes the document that the engine stores with a stream. An error is the reason why the stream
// is offline.
func decodeStreamConfig(text []byte) (*api.StreamConfig, error) {
	config := new(api.StreamConfig)
	if err := document.Decode(text, config); err != nil {
		return nil, err
	}
	return config, document.CheckLevel(config.Metadata)
}

// resolveConfig fills in the defaults of a stream's configuration and validates it. The limits that depend on the
// account's other streams are checked only for a new stream.
func (a *account) resolveConfig(c *api.StreamConfig, isNew, pedantic bool) (err error) {
	defer panics.Recover(panics.Slog(a.js.Log), &err)
	if err := document.CheckStorable(c); err != nil {
		return api.ErrStreamInvalidConfig.With(err)
	}
	if isNew {
		if err := a.checkReservation(c, true); err != nil {
			return err
		}
	}
	rules := &api.StreamRules{Pedantic: pedantic, MaxWindow: a.js.settings.Load().MaxWindow, Stream: a.streamConfig}
	if err := c.Complete(rules); err != nil {
		return err
	}
	if err := a.checkMaxBytes(c); err != nil {
		return err
	}
	if c.Replicas > 1 && a.js.cluster == nil {
		return api.ErrStreamReplicasNotSupported
	}
	// The engine checks this only at a creation, and in a cluster after the assignment, which could never be applied.
	if (a.js.cluster != nil || !isNew) && c.FirstSeq > maxFirstSequence {
		return api.ErrStreamInvalidConfig.With(
			fmt.Errorf("%w: sequence %d, the maximum is %d", engine.ErrOutOfRange, c.FirstSeq, maxFirstSequence))
	}
	if isNew {
		return a.js.checkDurability(context.Background(), c, a.js.Store(c.Storage), a.js.engineSettings(c).Store)
	}
	return nil
}

// checkMetadata checks the entries that a request adds to a stream's old metadata, which is nil for a new stream.
func (a *account) checkMetadata(c *api.StreamConfig, old map[string]string) error {
	log := a.js.Log.With("account", a.name)
	err := metakey.Stream.Check(log, c.Name, c.Metadata, old)
	if err == nil {
		return nil
	}
	if c.Metadata[metakey.Origin] != "" { // the entry is not new to the original
		log.Warn("A migrated stream has metadata without effect", "stream", c.Name, "error", err)
		return nil
	}
	return api.ErrStreamInvalidConfig.With(err)
}

// checkDurability refuses to put a stream with file storage into a volatile store. from is its present store, or the
// default one for a new stream. If that is volatile too, the operator has chosen so and no guarantee is lowered.
func (js *JetStream) checkDurability(ctx context.Context, c *api.StreamConfig, from, to string) error {
	if c.Storage != api.FileStorage || to == from || !js.Engine.Volatile(ctx, to) || js.Engine.Volatile(ctx, from) {
		return nil
	}
	return api.ErrStreamInvalidConfig.With(fmt.Sprintf("store %q loses its data at a restart and cannot hold a stream "+
		"with file storage: name a durable store in the metadata %s", to, metakey.Store))
}

var retentionPolicies = map[api.Retention]engine.Retention{
	api.LimitsRetention:    engine.Limits,
	api.InterestRetention:  engine.Interest,
	api.WorkQueueRetention: engine.WorkQueue,
}

// engineSettings translates a stream's configuration for the engine.
func (js *JetStream) engineSettings(c *api.StreamConfig) engine.Settings {
	if c.Replicas > 1 {
		return streamSettings(c, js.localStore)
	}
	return streamSettings(c, js.Store)
}

// streamSettings is engineSettings with the function that names the default store of a storage type.
func streamSettings(c *api.StreamConfig, defaultStore func(api.Storage) string) engine.Settings {
	s := engine.Settings{
		Store: c.Metadata[metakey.Store], Retention: retentionPolicies[c.Retention],
		MaxMessages: c.MaxMsgs, MaxBytes: c.MaxBytes, MaxPerSubject: c.MaxPerSubject, MaxAge: c.MaxAge,
		DiscardNew: c.Discard == api.DiscardNew, DiscardNewPerSubject: c.DiscardNewPerSubject,
		Duplicates: c.Window, FirstSequence: c.FirstSeq, Sealed: c.Sealed,
		Expiring: c.AllowMsgTTL, Marker: c.MarkerTTL.Truncate(time.Second),
		Overhead: fileOverhead, HeaderOverhead: fileHeaderOverhead,
		Deferred: c.PersistMode == api.AsyncPersistMode, Compress: c.Compression == api.S2Compression,
	}
	if c.Storage == api.MemoryStorage {
		s.Overhead, s.HeaderOverhead = memoryOverhead, 0
	}
	if s.Store == "" {
		s.Store = defaultStore(c.Storage)
	}
	return s
}
