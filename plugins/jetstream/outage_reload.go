package jetstream

import (
	"bytes"
	"context"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// A write that has failed may have been applied all the same. The engine finds that out when it loads the stream again
// after the outage. This file then makes the frontend equal to one that was built from the loaded stream. A replicated
// stream needs none of this, because its next leader builds a new frontend.

// noteInDoubt copies a message that has failed, if its write may have been applied and actOnStored would act on it.
func (p *publisher) noteInDoubt(config *compiledConfig, m *engine.Message) {
	outcome := engine.FailedOutcome(m)
	if outcome.Time == 0 || p.stream.replicated || config.republishMapping == nil && !config.AllowSchedules {
		return
	}
	p.inDoubt = append(p.inDoubt, engine.Message{
		Subject: bytes.Clone(m.Subject), Header: bytes.Clone(m.Header), Body: bytes.Clone(m.Body),
		Replaces: bytes.Clone(m.Replaces), Outcome: outcome,
	})
}

// resolveDoubts acts on the messages in doubt that the store has. last is the last sequence there.
func (p *publisher) resolveDoubts(last uint64) {
	s := p.stream
	var out []broker.Outgoing
	for i := range p.inDoubt {
		if m := &p.inDoubt[i]; m.Outcome.Seq <= last {
			out, _ = s.actOnStored(s.config.Load(), out, nil, m)
		}
	}
	p.inDoubt = nil
	if len(out) > 0 {
		p.send(nil, out)
	}
}

// reload takes over the configuration and the consumers that the engine has loaded.
func (s *stream) reload(ctx context.Context) {
	if s.replicated || s.migration.closed.Load() {
		return
	}
	if s.js.cluster == nil { // otherwise the assignment has the configuration, and the controller applies it again
		if err := s.reloadConfig(); err != nil {
			s.Log.Error("Failed to apply the stored configuration after an outage", "error", err)
		}
	}
	s.consumers.Reload(ctx)
}

func (s *stream) reloadConfig() error {
	s.account.changeMu.Lock()
	defer s.account.changeMu.Unlock()
	s.migration.mu.Lock()
	defer s.migration.mu.Unlock()
	if !s.isServed() || s.engine.Stopped() { // another outage ends in another reload
		return nil
	}
	old := s.Config()
	stored, err := decodeStreamConfig(s.engine.Config())
	if err != nil || isSameDocument(stored, old) {
		return err
	}
	compiled, err := compileConfig(stored)
	if err != nil {
		return err
	}
	s.config.Store(compiled)
	return s.followUpdate(old, stored)
}

// finishDeletion stops serving a stream whose deletion the store has applied without confirming it. In a cluster the
// controller repeats that deletion.
func (s *stream) finishDeletion(ctx context.Context) {
	if s.js.cluster != nil {
		return
	}
	s.account.changeMu.Lock()
	defer s.account.changeMu.Unlock()
	if !s.isServed() {
		return
	}
	if err := s.account.deleteStream(ctx, s.Name); err != nil {
		s.Log.Error("Failed to finish the deletion of a stream", "error", err)
	}
}

// isServed reports whether s is still the frontend of its stream. The caller holds account.changeMu.
func (s *stream) isServed() bool {
	current, _ := s.account.stream(s.Name) // nil if there is none
	return current == s && s.js.account(s.Account) == s.account
}

func isSameDocument(a, b *api.StreamConfig) bool {
	return bytes.Equal(wire.MustMarshal(a), wire.MustMarshal(b))
}
