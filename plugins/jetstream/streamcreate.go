package jetstream

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// createStream answers STREAM.CREATE.
func (r *request) createStream(answer *api.StreamResponse) error {
	var asked api.StreamRequest
	if err := r.decode(&asked); err != nil {
		return err
	}
	c, a := &asked.StreamConfig, r.account
	switch {
	case c.Name != r.args[0]:
		return api.ErrStreamMismatch
	case api.HasPathSeparator(c.Name):
		return api.ErrStreamNameContainsPathSeparators
	case c.Sealed:
		return api.ErrStreamInvalidConfig.With("stream configuration for create can not be sealed")
	case c.MirrorDirect && c.Mirror == nil:
		return api.ErrStreamInvalidConfig.With("stream has no mirror but does have mirror direct")
	}
	a.changing.Lock()
	defer a.changing.Unlock()
	if err := a.complete(c, nil, asked.Pedantic); err != nil {
		return err
	}
	s, err := a.stream(c.Name)
	switch {
	case err == nil && !s.configuration().Same(c):
		return api.ErrStreamNameExist
	case err != nil && err != api.ErrStreamNotFound: // it is offline
		return err
	case err != nil:
		if s, err = a.create(r, c); err != nil {
			return err
		}
		s.tellAction("CREATED", "create")
	}
	answer.StreamInfo = s.describe(r.js)
	answer.DidCreate = true
	return nil
}

// complete checks and completes the configuration of a stream that is to be created, or to get another one than old.
func (a *account) complete(c, old *api.StreamConfig, pedantic bool) error {
	if err := checkStorable(c); err != nil {
		return api.ErrStreamInvalidConfig.With(err)
	}
	if old == nil {
		if err := a.admit(c, nil); err != nil {
			return err
		}
	}
	rules := &api.StreamRules{Pedantic: pedantic, MaxWindow: a.js.settings.Load().MaxWindow, Stream: a.configuration}
	if err := c.Complete(rules); err != nil {
		return err
	}
	if err := a.checkBytes(c); err != nil {
		return err
	}
	if c.Replicas > 1 {
		return api.ErrStreamReplicasNotSupported
	}
	if old == nil {
		return a.js.checkNewDurability(c)
	}
	return nil
}

// create makes a stream of a configuration that is complete.
func (a *account) create(r *request, c *api.StreamConfig) (*stream, error) {
	if err := c.CheckFilters(); err != nil {
		return nil, err
	}
	if a.overlaps(c) {
		return nil, api.ErrStreamSubjectOverlap
	}
	s, err := a.newStream(c)
	if err != nil {
		return nil, clientError(err, api.ErrStreamCreate)
	}
	s.engine, err = a.js.Engine.Create(r, engine.Name{Kind: kind, Account: a.name, Stream: c.Name}, a.js.engineSettings(c), encodeConfig(c), s)
	if err != nil {
		s.close()
		if errors.Is(err, engine.ErrOutOfRange) {
			return nil, api.ErrStreamInvalidConfig.With(err)
		}
		s.log.Error("A stream could not be created", "error", err)
		return nil, api.ErrStreamCreate.With("error creating store for stream")
	}
	a.add(s)
	if err := s.listen(); err != nil {
		return nil, clientError(err, api.ErrStreamCreate)
	}
	return s, nil
}

// overlaps reports whether another stream captures some of the subjects.
func (a *account) overlaps(c *api.StreamConfig) bool {
	var ours subject.Tree[struct{}]
	for _, name := range c.Subjects {
		ours.Set(name, struct{}{})
	}
	for _, s := range a.all() {
		if s.name == c.Name {
			continue
		}
		for _, theirs := range s.configuration().Subjects {
			if !ours.Intersecting(theirs, func(struct{}) bool { return false }) {
				return true
			}
		}
	}
	return false
}

// encodeConfig writes the document that the engine keeps with a stream.
func encodeConfig(c *api.StreamConfig) []byte {
	document, err := json.Marshal(c)
	if err != nil {
		panic(fmt.Sprintf("jetstream: the configuration of stream %q cannot be encoded: %v", c.Name, err)) // plain values only
	}
	return document
}

var retentions = map[api.Retention]engine.Retention{
	api.LimitsRetention: engine.Limits, api.InterestRetention: engine.Interest, api.WorkQueueRetention: engine.WorkQueue,
}

// storeKey is the metadata that names the store of a stream.
const storeKey = "trellis.store"

// engineSettings says in the engine's terms what a configuration asks for.
func (js *JetStream) engineSettings(c *api.StreamConfig) engine.Settings {
	s := engine.Settings{
		Store: c.Metadata[storeKey], Retention: retentions[c.Retention],
		MaxMessages: c.MaxMsgs, MaxBytes: c.MaxBytes, MaxPerSubject: c.MaxPerSubject, MaxAge: c.MaxAge,
		DiscardNew: c.Discard == api.DiscardNew, DiscardNewPerSubject: c.DiscardNewPerSubject,
		Duplicates: c.Window, FirstSequence: c.FirstSeq, Expiring: c.AllowMsgTTL, Marker: c.MarkerTTL.Truncate(time.Second),
		Overhead: fileOverhead, HeaderOverhead: fileHeaderOverhead,
		Sealed: c.Sealed, Deferred: c.PersistMode == api.AsyncPersistMode, Compress: c.Compression == api.S2Compression,
	}
	if c.Storage == api.MemoryStorage {
		s.Overhead, s.HeaderOverhead = memoryOverhead, 0
	}
	if s.Store == "" {
		s.Store = js.Store(c.Storage)
	}
	return s
}
