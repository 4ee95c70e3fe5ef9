package jetstream

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// updateStream answers STREAM.UPDATE.
func (r *request) updateStream(answer *api.StreamResponse) error {
	var asked api.StreamRequest
	if err := r.decode(&asked); err != nil {
		return err
	}
	c, a := &asked.StreamConfig, r.account
	a.changing.Lock()
	defer a.changing.Unlock()
	if err := a.complete(c, c, asked.Pedantic); err != nil {
		return err
	}
	if c.Name != r.args[0] {
		return api.ErrStreamMismatch
	}
	s, err := r.stream()
	if err != nil {
		return err
	}
	old := s.configuration()
	if err := cmp.Or(c.Succeed(old), a.admit(c, old)); err != nil {
		return err
	}
	if violating := s.violating(c.ConsumerLimits); c.ConsumerLimits != old.ConsumerLimits && len(violating) > 0 {
		return api.ErrStreamUpdate.With("change to limits violates consumers: " + strings.Join(violating, ", "))
	}
	if a.overlaps(c) {
		return api.ErrStreamSubjectOverlap
	}
	if err := s.update(r, c); err != nil {
		return clientError(err, api.ErrStreamUpdate)
	}
	s.tellAction("UPDATED", "modify")
	answer.StreamInfo = s.describe(r.js)
	answer.Domain = r.js.Domain
	return nil
}

// update puts another configuration, which is complete, into force.
func (s *stream) update(ctx context.Context, c *api.StreamConfig) error {
	next, err := newForm(c)
	if err != nil {
		return err
	}
	old, settings := s.configuration(), s.js.engineSettings(c)
	if c.Metadata[storeKey] == old.Metadata[storeKey] && c.Storage == old.Storage {
		settings.Store = s.engine.Settings().Store // it stays, also where a migration has brought it; a new default is for new streams
	}
	if err := s.js.checkDurability(ctx, c, s.engine.Settings().Store, settings.Store); err != nil {
		return err
	}
	if err := s.engine.Update(ctx, settings, encodeConfig(c)); err != nil {
		return err
	}
	s.form.Store(next)
	if !c.AllowAtomic {
		s.atomic.close()
	}
	if !c.AllowBatched {
		s.fast.close()
	}
	for _, subject := range old.Subjects {
		if !slices.Contains(c.Subjects, subject) {
			if err := s.service.Unsubscribe(s.account, subject, ""); err != nil {
				return err
			}
		}
	}
	return s.listen()
}

// violating names the consumers that ask for more than limits allow.
func (s *stream) violating(l api.ConsumerLimits) (names []string) {
	for _, c := range s.consumers.listed() {
		config := c.config.Load()
		if l.InactiveThreshold > 0 && config.InactiveThreshold > l.InactiveThreshold || l.MaxAckPending > 0 && config.MaxAckPending > l.MaxAckPending {
			names = append(names, c.name)
		}
	}
	return names
}
