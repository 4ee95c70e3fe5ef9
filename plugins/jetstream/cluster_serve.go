package jetstream

import (
	"context"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/internal/base/runqueue"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/consumer"
	"github.com/trellismq/trellis/plugins/jetstream/internal/directget"
	"github.com/trellismq/trellis/plugins/jetstream/internal/document"
	"github.com/trellismq/trellis/plugins/jetstream/internal/roster"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/controller"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/streams/replication/replica"
)

// Each term of leadership has a frontend of its own, which is built like that of a recovered stream and closed at
// resignation. A follower serves only direct gets.

// syncService starts, reconfigures or stops the service to clients, so that it matches the copy's role.
func (l *localCopy) syncService() error {
	l.serviceMu.Lock()
	defer l.serviceMu.Unlock()
	account, a := l.cluster.js.account(l.env.Account), l.Assignment()
	leads := l.Leads()
	if s := l.served.Load(); s != nil && (!leads || s.account != account || s.recorder.Behind()) {
		l.stopLeadingLocked()
	}
	if err := l.syncDirectGetsLocked(a, account != nil); err != nil || account == nil || !leads {
		return err
	}
	if l.served.Load() == nil {
		if err := l.startLeadingLocked(account); err != nil {
			return err
		}
	}
	return l.applyConfigLocked(a)
}

func (l *localCopy) startLeadingLocked(account *account) error {
	e := l.Stream()
	config, err := decodeStreamConfig(e.Config())
	if err != nil {
		return err
	}
	if account.serves(config.Name) {
		return fmt.Errorf("%w for a deleted stream of the same name to stop", controller.ErrWaiting)
	}
	if err := l.restoreConsumersLocked(); err != nil {
		return err
	}
	s, err := account.wrapStored(e, config)
	if err != nil {
		return err
	}
	s.local = l
	s.recorder = roster.NewRecorder(l.cluster.js.ctx, l.cluster.Meta, e)
	s.replicated = l.Replica() != nil
	s.version.Store(document.Version(e.Config()))
	if parked := l.transfers.batches.Load(); parked != nil {
		parked.Return(s.publisher.atomic, s.publisher.fast)
	}
	l.served.Store(s)
	// The frontend counts the stream only when nothing else does, or other streams would be refused for a moment.
	l.countAsFollower()
	s.endReports = l.cluster.Meta.ReportStreamBytes(l.ID(), int64(e.State().Bytes), s.accountedBytes.Load)
	s.refreshUsage()
	loadedUpTo := e.State().Last // the start of the stream may add messages
	s.publisher.outages.inherit(l.cluster.takePublishes(l.ID()))
	if err := account.serve(s); err != nil {
		l.stopLeadingLocked()
		return err
	}
	s.publisher.outages.noteResumed(loadedUpTo)
	s.ready.Store(true)
	l.answerInheritedPulls()
	l.cluster.suspectOrphans()
	return nil
}

func (l *localCopy) stopLeadingLocked() {
	s := l.served.Load()
	if s == nil {
		return
	}
	s.ready.Store(false)
	a := l.Assignment()
	if a.Deleted {
		s.consumers.StreamDeleted()
		s.upstreams.StreamDeleted()
	}
	hasSuccessor := a.Replicated() || a.SharedStore != "" && len(l.cluster.otherOwners(a.SharedStore)) > 0
	if !hasSuccessor && l.cluster.js.ctx.Err() != nil {
		s.consumers.Close() // there is no next leader to answer the pull requests
	}
	if parked := l.transfers.batches.Load(); parked != nil {
		parked.Take(s.publisher.atomic, s.publisher.fast)
	}
	pulls := s.resign()
	unrecorded := s.recorder.Close()
	if s.recorder.Behind() && l.Leads() {
		l.unrecorded = unrecorded
	}
	s.account.remove(s)
	l.served.Store(nil)
	l.countAsFollower()
	if !a.Deleted {
		l.passOnPulls(pulls)
	}
}

// resign closes the frontend, and returns when the engine has completed all of its batches. Another frontend may then
// take over.
func (s *stream) resign() consumer.Pulls {
	if s.passesToNextOwner() {
		s.designateStandIn()
	}
	if s.isStandIn() && s.js.beginTask() {
		return s.resignAsStandIn()
	}
	s.standsIn.Store(false)
	s.unsubscribeSubjects()
	if s.local != nil && s.local.Assignment().SharedStore != "" {
		s.applyQueuedAcks() // unlike a replica that follows, it can write until the next owner opens the store
	}
	pulls := s.consumers.Resign()
	s.declineInbox()
	s.publisher.window.Wait()
	if s.local != nil { // the frontend that completes a restore has no assignment, and has taken no publishes
		s.publisher.outages.handOver()
	}
	s.close()
	return pulls
}

// applyConfigLocked gives the stream the configuration of its assignment. This server may know an older assignment than
// the last leader did, so it compares the versions.
func (l *localCopy) applyConfigLocked(a *meta.Assignment) error {
	s, version := l.served.Load(), document.Version(a.Config)
	if version <= s.version.Load() {
		return nil
	}
	config, err := l.cluster.configOf(a)
	if err == nil {
		err = s.update(l.cluster.js.ctx, config, a.Config)
	}
	if err != nil {
		if public := wire.ClientError(err, api.ErrStreamUpdate); !public.Is(api.ErrClusterNotAvailable) {
			l.refused.Store(&refusedConfig{version, public})
		}
		return err
	}
	s.refreshUsage() // its tier may have changed
	s.version.Store(version)
	l.cluster.suspectOrphans() // it may have another retention
	return nil
}

// refusedConfig says why the engine has not accepted a version of the configuration.
type refusedConfig struct {
	version uint64
	err     *api.Error
}

// syncDirectGetsLocked serves direct gets from a replica while it is readable.
func (l *localCopy) syncDirectGetsLocked(a *meta.Assignment, allowed bool) (err error) {
	r := l.Replica()
	if r == nil || !allowed || !l.Readable() {
		l.stopDirectGetsLocked()
		return nil
	}
	config, err := l.cluster.configOf(a)
	if err != nil {
		l.stopDirectGetsLocked()
		return err
	}
	switch {
	case !config.AllowDirect:
		closeDirectGets(&l.directGets)
	case l.directGets == nil:
		l.directGets, err = l.startDirectGets(r, l.env.Name)
	}
	return errors.Join(err, l.syncUpstreamGetsLocked(r, config))
}

// startDirectGets serves the direct gets that are addressed to a stream name from a replica.
func (l *localCopy) startDirectGets(r *replica.Replica, name string) (*directget.Service, error) {
	return directget.StartOnReplica(l.env, r.Stream(), name, directget.Replica{
		Leads: l.Leads, MayBeDeposed: r.Group().MayBeDeposed,
		WaitReadable: func(ctx context.Context) {
			_ = r.WaitReadable(ctx) // without a leader it answers from what it has
		},
	})
}

func closeDirectGets(service **directget.Service) {
	if *service != nil {
		(*service).Close()
		*service = nil
	}
}

func (l *localCopy) stopDirectGetsLocked() {
	closeDirectGets(&l.directGets)
	closeDirectGets(&l.upstreamGets)
}

// leader returns the stream's frontend if this server is ready to answer for it, or nil.
func (l *localCopy) leader() *stream {
	if s := l.served.Load(); s != nil && s.ready.Load() {
		return s
	}
	return nil
}

// The copy is the engine's frontend for the whole life of a replica. It forwards to that of the current term.

func (l *localCopy) LacksRoom() error {
	if r := l.Replica(); r != nil && r.Group().Full() {
		return api.ErrInsufficientResources
	}
	return nil
}

func (l *localCopy) IsDeletion(m *engine.Message) bool {
	s := l.served.Load()
	return s != nil && s.IsDeletion(m)
}

func (l *localCopy) Admit(size, held int64) error {
	if s := l.served.Load(); s != nil {
		return s.Admit(size, held)
	}
	return api.ErrClusterNotAvailable
}

func (l *localCopy) Shrunk(held int64) {
	if s := l.served.Load(); s != nil {
		s.Shrunk(held)
	} else {
		l.follower.endCopy()
		l.setFollowerBytes(held)
		l.setShareBytes(held)
	}
}

func (l *localCopy) Settled(batches []*engine.Batch) {
	if s := l.served.Load(); s != nil {
		s.Settled(batches)
	}
}

func (l *localCopy) Marker(subject, expired []byte) (marker []byte, ok bool) {
	if s := l.served.Load(); s != nil {
		return s.Marker(subject, expired)
	}
	return nil, false
}

func (l *localCopy) Updated(document []byte) {
	if s := l.served.Load(); s != nil {
		s.Updated(document)
	}
}

func (l *localCopy) Ready(c *engine.Consumer, t *runqueue.Turn) {
	if s := l.served.Load(); s != nil {
		s.Ready(c, t)
	}
}

func (l *localCopy) Happened(e engine.Event) {
	if s := l.served.Load(); s != nil {
		s.Happened(e)
	}
}
