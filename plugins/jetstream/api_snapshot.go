package jetstream

import (
	"cmp"
	"context"
	"io"
	"time"

	"github.com/trellismq/trellis/core/delivery/mqttcopy"
	"github.com/trellismq/trellis/core/delivery/rights"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/internal/base/reserved"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/directget"
	"github.com/trellismq/trellis/plugins/jetstream/internal/mirror"
	"github.com/trellismq/trellis/plugins/jetstream/internal/snapshot"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

// snapshotStream handles STREAM.SNAPSHOT. The chunks follow the response.
func (r *request) snapshotStream(response *api.SnapshotResponse) error {
	if api.Blank(r.body) {
		return api.ErrBadRequest
	}
	s, err := r.openStream()
	if err != nil {
		return err
	}
	var body api.SnapshotRequest
	if err := r.decode(&body); err != nil {
		return err
	}
	if !subject.ValidPublish(body.DeliverSubject) || reserved.NoDestination([]byte(body.DeliverSubject)) {
		return api.ErrSnapshotDeliverSubjectInvalid
	}
	masks := r.snapshotMasks()
	denied := deniedSubjects(rights.ReadHidden(r.header))
	if directget.HoldsDenied(s.engine, r.header) {
		return errDeniedSnapshot
	}
	if err := masks.checkStream(s); err != nil {
		return err
	}
	taken, err := s.takeSnapshot(r, !body.NoConsumers)
	if err != nil {
		return wire.ClientError(err, api.ErrStreamSnapshot)
	}
	if len(masks)+len(denied) > 0 {
		taken.Check = func(name, block, body []byte) error {
			inside := mqttcopy.InRecord(name, block, body)
			return cmp.Or(denied.checkMessage(name, inside), masks.checkMessage(name, block, inside))
		}
	}
	response.Config, response.State = s.Config(), &taken.State
	client := r.clientInfo()
	r.afterResponse = func() {
		s.Go(func(ctx context.Context) { snapshot.Send(ctx, s.Stream, taken, &body, client) })
	}
	return nil
}

// takeSnapshot fixes the last sequence and the consumer states of a snapshot.
func (s *stream) takeSnapshot(ctx context.Context, withConsumers bool) (taken *snapshot.Snapshot, err error) {
	config := s.Config()
	subjects := snapshot.CountSubjects(s.engine, config)
	sources, err := mirror.BackUp(ctx, s.engine, config)
	if err != nil {
		return nil, err
	}
	if err := s.engine.Barrier(ctx); err != nil {
		return nil, err
	}
	taken = &snapshot.Snapshot{Stream: s.engine, State: s.state(), Subjects: subjects, Config: config, Sources: sources}
	if withConsumers {
		if taken.Consumers, err = s.consumers.Snapshot(taken.State.LastSeq); err != nil {
			return nil, err
		}
	}
	taken.State.Consumers = len(taken.Consumers)
	return taken, nil
}

// restoreStream handles STREAM.RESTORE. It responds with the subject to send the chunks to.
func (r *request) restoreStream(response *api.RestoreResponse) error {
	var body api.RestoreRequest
	if err := r.decodeRequired(&body); err != nil {
		return err
	}
	c, a := &body.Config, r.account
	if c.Name = cmp.Or(c.Name, r.arg(0)); c.Name != r.arg(0) {
		return api.ErrStreamMismatch
	}
	if err := a.prepareRestore(c); err != nil {
		return err
	}
	client, target := r.clientInfo(), a.restoreTarget(c, body.State.Bytes)
	target.FromOperator = isAdminSocket(client)
	receiver, err := snapshot.Listen(r.js.env.ForStream(a.name, c.Name), client)
	if err != nil {
		return err
	}
	response.DeliverSubject, r.interest = receiver.Subject, []subscriptionRef{{Subject: receiver.Subject}}
	r.js.background(func(ctx context.Context) {
		receiver.Run(ctx, func(ctx context.Context, from io.Reader) (func() *api.StreamInfo, error) {
			if r.js.cluster != nil {
				return r.js.cluster.restore(ctx, a, target, from)
			}
			s, err := a.restore(ctx, target, from, nil)
			return s.detailedInfo, err
		})
	})
	return nil
}

// isAdminSocket reports whether a client is a command of the operator, on the admin socket of any server.
func isAdminSocket(client *api.ClientInfo) bool {
	return client.Type == "module" && client.User == "module:"+admin.ModuleName
}

// prepareRestore resolves the configuration of a stream that is to be restored.
func (a *account) prepareRestore(c *api.StreamConfig) error {
	if api.HasPathSeparator(c.Name) {
		return api.ErrStreamNameContainsPathSeparators
	}
	a.changeMu.Lock()
	defer a.changeMu.Unlock()
	if a.isNameTaken(c.Name) {
		return api.ErrStreamNameExistRestoreFailed
	}
	return a.resolveConfig(c, true, false)
}

// isNameTaken reports whether the account has a stream of that name, served or offline. In a cluster it does not count
// one that is deleted and has not stopped yet: its successor waits for that before it starts.
func (a *account) isNameTaken(name string) bool {
	_, err := a.stream(name)
	isOffline := err != nil && err != api.ErrStreamNotFound
	return isOffline || a.streamConfig(name) != nil
}

// restore creates and serves a stream from an archive. After a failure nothing of it remains.
func (a *account) restore(
	ctx context.Context, target snapshot.Target, from io.Reader, progress snapshot.Progress,
) (s *stream, err error) {
	err = snapshot.Load(ctx, target, from, progress, func(loaded *snapshot.Loaded) (err error) {
		s, err = a.serveRestored(ctx, target.Config, loaded)
		return err
	})
	return s, err
}

// restoreTarget returns where a backup goes. bytes is the size that the backup states for its stream.
func (a *account) restoreTarget(c *api.StreamConfig, bytes uint64) snapshot.Target {
	js := a.js
	target := snapshot.Target{
		Engine: js.Engine, Name: a.engineName(c.Name), Settings: js.engineSettings(c), Config: c,
		MaxPayload: js.Broker.MaxPayload(),
		Admit: func(size, held int64) error {
			if js.storageFull(c.Storage, held) { // the new stream counts nowhere yet
				return api.ErrInsufficientResources
			}
			return a.checkUsage(c, held+size)
		},
	}
	if store := js.shareRoomWith(target.Settings.Store); store != nil && c.Storage == api.FileStorage {
		r := &tieredRestore{account: a, config: c}
		target.Admit = r.admit
		target.Release = r.release
		fits := bytes <= uint64(max(js.localRoom(api.FileStorage), 0))
		target.Pace = (&uploadPacer{js: js, store: store, fits: func() bool { return fits }}).wait
	}
	return target
}

// serveRestored completes a loaded stream and serves it.
func (a *account) serveRestored(ctx context.Context, c *api.StreamConfig, loaded *snapshot.Loaded) (*stream, error) {
	a.changeMu.Lock()
	defer a.changeMu.Unlock()
	// Other streams may have been created while this one was loading.
	if _, err := a.stream(c.Name); err != api.ErrStreamNotFound {
		return nil, api.ErrStreamNameExistRestoreFailed
	}
	if a.overlaps(c) {
		return nil, api.ErrStreamSubjectOverlap
	}
	if err := a.checkReservation(c, true); err != nil {
		return nil, err
	}
	lastWrite := time.Unix(0, loaded.Stream.State().LastTime)
	s, err := a.completeRestored(ctx, c, wire.MustMarshal(c), loaded)
	if err != nil {
		return nil, err
	}
	s.refreshUsage()
	if err := a.open(s, lastWrite); err != nil {
		s.close()
		a.remove(s)
		return nil, err
	}
	adviseStreamAction(s.Stream, "CREATED", "create")
	return s, nil
}

// completeRestored gives a loaded stream its consumers, limits and configuration, which it stores as document. It
// starts none of the consumers.
func (a *account) completeRestored(
	ctx context.Context, c *api.StreamConfig, document []byte, loaded *snapshot.Loaded,
) (*stream, error) {
	s, err := a.newStream(c, loaded.Stream)
	if err != nil {
		return nil, err
	}
	s.emptyFirstSeq = loaded.FirstSeq
	s.engine.Adopt(s)
	for _, saved := range loaded.Consumers {
		if err := s.consumers.Restore(ctx, saved); err != nil {
			s.close()
			return nil, err
		}
	}
	if err := s.engine.Update(ctx, a.js.engineSettings(c), document); err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}
