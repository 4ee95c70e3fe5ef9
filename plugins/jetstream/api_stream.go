package jetstream

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
)

// createStream handles STREAM.CREATE. Creating a stream again with the same configuration succeeds.
func (r *request) createStream(response *api.StreamResponse) error {
	body, err := r.decodeNewStream()
	if err != nil {
		return err
	}
	c, a := &body.StreamConfig, r.account
	a.changeMu.Lock()
	defer a.changeMu.Unlock()
	if err := a.resolveConfig(c, true, body.Pedantic); err != nil {
		return err
	}
	s, err := a.stream(c.Name)
	switch {
	case err == api.ErrStreamNotFound:
		if err := a.checkMetadata(c, nil); err != nil {
			return err
		}
		s, err = a.createStream(r, c)
	case err == nil && !asksFor(c, s.Config()):
		err = api.ErrStreamNameExist
	}
	if err != nil {
		return err
	}
	response.StreamInfo, response.DidCreate = s.detailedInfo(), true
	return nil
}

// decodeNewStream decodes the body of STREAM.CREATE.
func (r *request) decodeNewStream() (*api.StreamRequest, error) {
	body := new(api.StreamRequest)
	if err := r.decode(body); err != nil {
		return nil, err
	}
	switch c := &body.StreamConfig; {
	case c.Name != r.arg(0):
		return nil, api.ErrStreamMismatch
	case api.HasPathSeparator(c.Name):
		return nil, api.ErrStreamNameContainsPathSeparators
	case c.Sealed:
		return nil, api.ErrStreamInvalidConfig.With("stream configuration for create can not be sealed")
	case c.MirrorDirect && c.Mirror == nil:
		return nil, api.ErrStreamInvalidConfig.With("stream has no mirror but does have mirror direct")
	}
	return body, nil
}

// createStream creates and serves a stream with a resolved configuration. The caller holds a.changeMu.
func (a *account) createStream(ctx context.Context, c *api.StreamConfig) (*stream, error) {
	if err := c.CheckFilters(); err != nil {
		return nil, err
	}
	if a.overlaps(c) {
		return nil, api.ErrStreamSubjectOverlap
	}
	s, err := a.newStream(c, nil)
	if err != nil {
		return nil, wire.ClientError(err, api.ErrStreamCreate)
	}
	settings := a.js.initialSettings(c)
	s.migration.closed.Store(settings.Importing)
	s.engine, err = a.js.Engine.Create(ctx, a.engineName(c.Name), settings, wire.MustMarshal(c), s)
	if err != nil {
		s.close()
		if errors.Is(err, engine.ErrOutOfRange) {
			return nil, api.ErrStreamInvalidConfig.With(err)
		}
		if missing, ok := errors.AsType[*streamhost.NoStoreError](err); ok {
			return nil, api.ErrStreamCreate.With(missing)
		}
		s.Log.Error("Failed to create a stream", "error", err)
		return nil, api.ErrStreamCreate.With("error creating store for stream")
	}
	if err := a.open(s, time.Time{}); err != nil {
		return nil, wire.ClientError(err, api.ErrStreamCreate)
	}
	adviseStreamAction(s.Stream, "CREATED", "create")
	return s, nil
}

// updateStream handles STREAM.UPDATE.
func (r *request) updateStream(response *api.StreamResponse) error {
	var body api.StreamRequest
	if err := r.decode(&body); err != nil {
		return err
	}
	c, a := &body.StreamConfig, r.account
	a.changeMu.Lock()
	defer a.changeMu.Unlock()
	if err := a.resolveConfig(c, false, body.Pedantic); err != nil {
		return err
	}
	if c.Name != r.arg(0) {
		return api.ErrStreamMismatch
	}
	s, err := r.stream()
	if err != nil {
		return err
	}
	keepServerMetadata(c, s.Config())
	if err := a.checkMetadata(c, s.Config().Metadata); err != nil {
		return err
	}
	if err := cmp.Or(c.Succeed(s.Config()), a.checkReservation(c, false), s.checkConsumers(c)); err != nil {
		return err
	}
	if a.overlaps(c) {
		return api.ErrStreamSubjectOverlap
	}
	if err := s.update(r, c, wire.MustMarshal(c)); err != nil {
		return wire.ClientError(err, api.ErrStreamUpdate)
	}
	adviseStreamAction(s.Stream, "UPDATED", "modify")
	response.StreamInfo = s.detailedInfo()
	response.Domain = r.js.Domain
	return nil
}

// checkConsumers rejects a configuration that does not suit the existing consumers.
func (s *stream) checkConsumers(next *api.StreamConfig) error {
	return cmp.Or(s.checkConsumerLimits(next), s.consumers.CheckSubjects(next))
}

// checkConsumerLimits rejects new consumer limits that existing consumers exceed.
func (s *stream) checkConsumerLimits(next *api.StreamConfig) error {
	l := next.ConsumerLimits
	if l == s.Config().ConsumerLimits {
		return nil
	}
	var names []string
	for _, c := range s.consumers.Visible() {
		if c.Config().Metadata[metakey.Reader] != "" { // a reader must not keep anyone from changing the stream
			continue
		}
		if config := c.Config(); l.InactiveThreshold > 0 && config.InactiveThreshold > l.InactiveThreshold ||
			l.MaxAckPending > 0 && config.MaxAckPending > l.MaxAckPending {
			names = append(names, c.Name())
		}
	}
	if len(names) > 0 {
		return api.ErrStreamUpdate.With("change to limits violates consumers: " + strings.Join(names, ", "))
	}
	return nil
}

// deleteStream handles STREAM.DELETE.
func (r *request) deleteStream(response *api.SuccessResponse) error {
	if !api.Blank(r.body) {
		return api.ErrNotEmptyRequest
	}
	r.account.changeMu.Lock()
	defer r.account.changeMu.Unlock()
	response.Success = true
	return r.account.deleteStream(r, r.arg(0))
}

// deleteStream deletes a stream, served or offline, with its consumers. The caller holds a.changeMu.
func (a *account) deleteStream(ctx context.Context, name string) error {
	a.mu.RLock()
	o, isOffline := a.offline[name]
	a.mu.RUnlock()
	if isOffline {
		return a.deleteOffline(ctx, name, o)
	}
	s, err := a.stream(name)
	if err != nil {
		return err
	}
	if err := s.engine.Delete(ctx); err != nil {
		return wire.ClientError(err, api.ErrStreamDelete)
	}
	s.consumers.StreamDeleted()
	s.upstreams.StreamDeleted()
	a.js.releaseExternalConsumers(a.name, s.Config(), nil)
	s.close()
	a.remove(s)
	adviseStreamAction(s.Stream, "DELETED", "delete")
	return nil
}

func (a *account) deleteOffline(ctx context.Context, name string, o offlineStream) error {
	if o.engine == nil {
		return api.ErrStreamOfflineReason.With(o.reason)
	}
	if err := o.engine.Delete(ctx); err != nil {
		return wire.ClientError(err, api.ErrStreamDelete)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.offline, name)
	return nil
}
