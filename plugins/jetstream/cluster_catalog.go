package jetstream

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/directget"
	"github.com/trellismq/trellis/plugins/jetstream/internal/document"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
)

// The handlers in this file create, update and delete streams. They run on the meta leader, and hold no lock:
// a check that must hold until a change is committed is a meta.Precondition.

// stopTimeout bounds how long a deletion waits for the servers of the stream to stop serving it.
const stopTimeout = 2 * time.Second

// offlineCheckTimeout bounds how long a change waits for the servers of the stream to say whether it is offline.
const offlineCheckTimeout = 500 * time.Millisecond

// internalEndpoints are the requests that the meta leader sends to the leader of a stream.
var internalEndpoints = []endpoint{
	{pattern: "READY.*", access: readsStream, handle: typed("stream_info", (*request).streamReady)},
	{pattern: "CHECK.*", access: readsStream, handle: typed("stream_update", (*request).checkUpdate)},
}

// assignStream handles STREAM.CREATE.
func (r *request) assignStream(response *api.StreamResponse) error {
	body, err := r.decodeNewStream()
	if err != nil {
		return err
	}
	c := r.js.cluster
	a, created, err := c.create(r, r.account, body, r.origin)
	if err != nil {
		return err
	}
	response.StreamInfo, r.interest, err = c.awaitStream(r, a)
	if created && errors.Is(err, api.ErrStreamOfflineReason) { // its only server cannot store it
		return c.undoCreate(r, a, api.ErrStreamCreate.With(err))
	}
	if created {
		adviseStreamAction(r.js.env.ForStream(a.Account, a.Name), "CREATED", "create")
		err = afterChange(err)
	}
	response.DidCreate = true
	return err
}

// create returns a new assignment, or the existing one if that has the same configuration.
func (c *cluster) create(
	ctx context.Context, account *account, body *api.StreamRequest, origin string,
) (a *meta.Assignment, created bool, err error) {
	config := &body.StreamConfig
	if err := account.resolveConfig(config, true, body.Pedantic); err != nil {
		return nil, false, err
	}
	a = c.Meta.Lookup(account.name, config.Name)
	if a == nil { // a stream that exists is only compared, and does not wait for the commits of others
		if err := cmp.Or(config.CheckFilters(), account.checkMetadata(config, nil)); err != nil {
			return nil, false, err
		}
		spec := specOf(account.name, config, document.WithVersion(wire.MustMarshal(config), 1))
		a, err = c.Meta.Create(ctx, spec, origin, account.stillValid(config, true))
		if a == nil || !errors.Is(err, meta.ErrNameInUse) {
			return a, err == nil, metaError(c.explainPlacement(err, config), api.ErrStreamCreate)
		}
	}
	existing, err := c.configOf(a)
	if err == nil && !asksFor(config, existing) {
		err = api.ErrStreamNameExist
	}
	return a, false, err
}

// stillValid repeats the checks of a resolved configuration that depend on the account's other streams.
func (a *account) stillValid(config *api.StreamConfig, isNew bool) meta.Precondition {
	return func() error {
		if err := a.checkReservation(config, isNew); err != nil {
			return err
		}
		if config.Mirror == nil && len(config.Sources) == 0 {
			return nil
		}
		again := *config
		again.Metadata = nil // the server's own entries do not count towards its limit
		return a.resolveConfig(&again, false, false)
	}
}

// undoCreate deletes a stream whose creation could not be completed. It returns the cause if the stream is gone.
func (c *cluster) undoCreate(ctx context.Context, a *meta.Assignment, cause error) error {
	if _, err := c.Meta.Delete(ctx, a.ID); err != nil && !errors.Is(err, meta.ErrNotFound) {
		c.js.Log.Warn("Failed to delete an incomplete stream", "account", a.Account, "stream", a.Name, "error", err)
		return wire.ErrOutcomeUnknown
	}
	return cause
}

// readyRequest asks a stream's leader for its info once it has a version of the configuration and a revision of the
// assignment. A change of members has only a new revision.
type readyRequest struct {
	Version  uint64 `json:"version"`
	Revision uint64 `json:"revision"`
	// Flush makes the leader wait until all servers have its subscriptions.
	Flush bool `json:"flush,omitempty"`
	// ForQueue says that a leader queue asks, whose messages must follow those that the stream keeps.
	ForQueue bool `json:"for_queue,omitempty"`
	// Stored makes the leader wait until it has stored the messages in its inbox. Release 0.12 ignores it.
	Stored bool `json:"stored,omitempty"`
}

// awaitStream waits until a leader serves the stream with the configuration of an assignment.
func (c *cluster) awaitStream(ctx context.Context, a *meta.Assignment) (*api.StreamInfo, []subscriptionRef, error) {
	var response api.StreamResponse
	ready := readyRequest{Version: document.Version(a.Config), Revision: a.Revision}
	result, err := c.askLeader(ctx, a, "READY", ready, &response)
	return response.StreamInfo, result.Interest, err
}

// streamReady handles the internal request READY.
func (r *request) streamReady(response *api.StreamResponse) error {
	var body readyRequest
	if err := json.Unmarshal(r.body, &body); err != nil {
		return err
	}
	s, err := r.stream()
	if err != nil {
		return err
	}
	if s.version.Load() < body.Version {
		if refused := s.local.refused.Load(); refused != nil && refused.version >= body.Version {
			return refused.err
		}
		return api.ErrClusterNotAvailable
	}
	if s.local.Assignment().Revision < body.Revision {
		return api.ErrClusterNotAvailable
	}
	if body.ForQueue && !s.publisher.outages.isReady() {
		return api.ErrClusterNotAvailable
	}
	if body.Stored {
		s.awaitInboxStored(r)
	}
	if body.Flush {
		s.core().Peers().Flush(r)
	}
	response.StreamInfo = s.detailedInfo()
	response.Domain = r.js.Domain
	r.interest = s.subjectInterest()
	return nil
}

// subjectInterest lists the subscriptions on which a stream takes publishes and direct gets.
func (s *stream) subjectInterest() (interest []subscriptionRef) {
	if s.migration.closed.Load() || awaitsConsumers(s.Config()) {
		return nil
	}
	for _, subject := range s.Config().Subjects {
		interest = append(interest, subscriptionRef{Subject: subject})
	}
	if s.Config().AllowDirect {
		interest = append(interest, subscriptionRef{wire.DirectGetPrefix + s.Name + ".>", directget.QueueGroup})
	}
	return interest
}

// checkUpdate handles the internal request CHECK, which compares a new configuration with the stream's consumers
// and its server's stores.
func (r *request) checkUpdate(*api.Response) error {
	var next api.StreamConfig
	if err := json.Unmarshal(r.body, &next); err != nil {
		return err
	}
	s, err := r.stream()
	if err != nil {
		return err
	}
	if next.Metadata[metakey.Store] != s.Config().Metadata[metakey.Store] {
		from, to := s.engine.Settings().Store, r.js.engineSettings(&next).Store
		if err := r.js.checkDurability(r, &next, from, to); err != nil {
			return err
		}
		if err := r.js.cluster.checkRoomOnMembers(r, s.local.Assignment(), &next); err != nil {
			return err
		}
	}
	return s.checkConsumers(&next)
}

// reassignStream handles STREAM.UPDATE.
func (r *request) reassignStream(response *api.StreamResponse) error {
	c := r.js.cluster
	a, old, err := r.assignUpdate()
	for errors.Is(err, errConcurrentUpdate) {
		a, old, err = r.assignUpdate()
	}
	if err != nil {
		return err
	}
	response.StreamInfo, r.interest, err = c.awaitStream(r, a)
	if errors.Is(err, api.ErrStreamUpdate) {
		return c.undoUpdate(r, a, old, err)
	}
	adviseStreamAction(r.js.env.ForStream(a.Account, a.Name), "UPDATED", "modify")
	return afterChange(err)
}

// undoUpdate restores the configuration after the stream's leader has refused the one in a, unless a later one exists.
// It returns the refusal if the refused configuration is gone.
func (c *cluster) undoUpdate(ctx context.Context, a *meta.Assignment, old *api.StreamConfig, refusal error) error {
	spec, unchanged := specOf(a.Account, old, nextDocument(a, old)), c.unchanged(a)
	_, err := c.Meta.Update(ctx, a.ID, spec, c.knownLeader(a), unchanged)
	if errors.Is(err, meta.ErrNotLeader) && unchanged() == nil { // nobody else knows of the refusal
		_, err = c.Meta.Update(ctx, a.ID, spec, c.knownLeader(a))
	}
	if err != nil && !errors.Is(err, errConcurrentUpdate) {
		c.js.Log.Warn("Failed to undo a refused update", "account", a.Account, "stream", a.Name, "error", err)
		return wire.ErrOutcomeUnknown
	}
	return refusal
}

// errConcurrentUpdate means that a stream has changed since a change of it was prepared.
var errConcurrentUpdate = errors.New("the stream was updated meanwhile")

// unchanged requires that a stream still has the configuration in an assignment.
func (c *cluster) unchanged(a *meta.Assignment) meta.Precondition {
	return func() error {
		if current := c.Meta.Get(a.ID); current == nil || current.Deleted || !bytes.Equal(current.Config, a.Config) {
			return errConcurrentUpdate
		}
		return nil
	}
}

// assignUpdate assigns the configuration in the request, and also returns the one that it replaces.
func (r *request) assignUpdate() (*meta.Assignment, *api.StreamConfig, error) {
	var body api.StreamRequest
	if err := r.decode(&body); err != nil {
		return nil, nil, err
	}
	c, config := r.js.cluster, &body.StreamConfig
	a, old, err := c.validateUpdate(r.account, r.arg(0), &body)
	if err != nil {
		return nil, nil, err
	}
	if err := c.refuseWhileAwaitingStores(r, a); err != nil {
		return nil, nil, err
	}
	leader, err := c.askForConsent(r, a, old, config)
	if err != nil {
		return nil, nil, err
	}
	spec := specOf(r.account.name, config, nextDocument(a, config))
	a, err = c.Meta.Update(r, a.ID, spec, leader, c.unchanged(a), r.account.stillValid(config, false))
	if lacksStore(err) && old.Replicas == 1 && config.Replicas == 1 { // the code of a single server
		return nil, nil, api.ErrStreamUpdate.With(err)
	}
	return a, old, metaError(err, api.ErrStreamUpdate)
}

// validateUpdate completes and checks a new configuration, and returns the assignment and configuration that it is to
// replace.
func (c *cluster) validateUpdate(
	account *account, name string, body *api.StreamRequest,
) (*meta.Assignment, *api.StreamConfig, error) {
	config := &body.StreamConfig
	if err := account.resolveConfig(config, false, body.Pedantic); err != nil {
		return nil, nil, err
	}
	if config.Name != name {
		return nil, nil, api.ErrStreamMismatch
	}
	a, old, err := c.lookup(account.name, name)
	if err != nil {
		return nil, nil, err
	}
	keepServerMetadata(config, old)
	if err := account.checkMetadata(config, old.Metadata); err != nil {
		return nil, nil, err
	}
	if err := cmp.Or(config.Succeed(old), account.checkReservation(config, false)); err != nil {
		return nil, nil, err
	}
	if len(c.onlineOf(a.Holders())) == 0 {
		return nil, nil, api.ErrStreamOffline
	}
	return a, old, nil
}

// refuseWhileAwaitingStores fails for a stream that waits for its data, since no leader would carry out a change. A
// server that does not answer is no reason to refuse: the change may be what takes the stream off it.
func (c *cluster) refuseWhileAwaitingStores(ctx context.Context, a *meta.Assignment) error {
	ctx, cancel := c.withTimeoutFor(ctx, a.Holders(), offlineCheckTimeout)
	defer cancel()
	if found := c.gatherStreams(ctx, []*meta.Assignment{a})[a.ID]; found.AwaitsStores {
		return api.ErrStreamOfflineReason.With(found.Offline)
	}
	return nil
}

// askForConsent has the stream's leader check an update that depends on its state. It also finds the leader of a stream
// that is scaled down, because that server stays. Otherwise it returns "".
func (c *cluster) askForConsent(ctx context.Context, a *meta.Assignment, old, next *api.StreamConfig) (string, error) {
	changesStore := next.Metadata[metakey.Store] != old.Metadata[metakey.Store]
	needsCheck := next.ConsumerLimits != old.ConsumerLimits || changesStore
	if !needsCheck && next.Replicas >= old.Replicas && slices.Equal(next.Subjects, old.Subjects) {
		return "", nil
	}
	_, err := c.askLeader(ctx, a, "CHECK", next, new(api.Response))
	if err != nil && (needsCheck || !errors.Is(err, api.ErrClusterNotAvailable)) {
		return "", err
	}
	return c.knownLeader(a), nil
}

// nextDocument returns the stored form of the configuration that replaces the one in an assignment.
func nextDocument(a *meta.Assignment, config *api.StreamConfig) []byte {
	return document.WithVersion(wire.MustMarshal(config), document.Version(a.Config)+1)
}

// lookup returns the assignment and the configuration of a stream.
func (c *cluster) lookup(account, name string) (*meta.Assignment, *api.StreamConfig, error) {
	a := c.Meta.Lookup(account, name)
	if a == nil {
		return nil, nil, api.ErrStreamNotFound
	}
	config, err := c.configOf(a)
	return a, config, err
}

// unassignStream handles STREAM.DELETE.
func (r *request) unassignStream(response *api.SuccessResponse) error {
	if !api.Blank(r.body) {
		return api.ErrNotEmptyRequest
	}
	a := r.js.cluster.Meta.Lookup(r.accountName, r.arg(0))
	if a == nil {
		return api.ErrStreamNotFound
	}
	response.Success = true
	return r.js.cluster.delete(r, a)
}

// delete deletes a stream, and gives its online servers time to do so. The others delete their copies when they return.
func (c *cluster) delete(ctx context.Context, a *meta.Assignment) error {
	config, _ := c.configOf(a) // nil if it is unreadable
	if _, err := c.Meta.Delete(ctx, a.ID); err != nil {
		return metaError(err, api.ErrStreamDelete)
	}
	if config != nil {
		c.js.releaseExternalConsumers(a.Account, config, nil)
	}
	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	var calls sync.WaitGroup
	for _, server := range c.onlineOf(a.Holders()) {
		calls.Go(func() {
			if _, err := c.calls.stopped.Call(ctx, server, &a.ID); err != nil {
				c.js.Log.Debug("A server has not confirmed the deletion of a stream", "server", server, "error", err)
			}
		})
	}
	calls.Wait()
	adviseStreamAction(c.js.env.ForStream(a.Account, a.Name), "DELETED", "delete")
	return nil
}

// awaitStopped waits until this server has no copy of a stream, and reports whether that happened in time.
func (c *cluster) awaitStopped(ctx context.Context, id *meta.ID) bool {
	for retry := c.newRetrier(); c.localCopy(*id) != nil; {
		if !retry.wait(ctx, stopTimeout) {
			return false
		}
	}
	c.Meta.RefreshLocalBytes() // a stream that replaces it must find the room
	return true
}

// purgeAccount deletes as many streams of an account as it can, and returns the first error.
func (c *cluster) purgeAccount(ctx context.Context, name string) (err error) {
	for _, a := range c.Meta.List(name) {
		err = cmp.Or(err, c.delete(ctx, a))
	}
	return err
}

var metaErrors = []struct {
	cause  error
	public *api.Error
}{
	{meta.ErrNoLeader, api.ErrClusterNotAvailable},
	{meta.ErrNotLeader, api.ErrClusterNotAvailable},
	{meta.ErrUnknown, wire.ErrOutcomeUnknown},
	{meta.ErrNotFound, api.ErrStreamNotFound},
	{meta.ErrNameInUse, api.ErrStreamNameExist},
	{meta.ErrSubjectOverlap, api.ErrStreamSubjectOverlap},
	{meta.ErrMoveInProgress, api.ErrStreamMoveInProgress},
	{meta.ErrChangeInProgress, api.ErrStreamReconfigureInProgress},
	{meta.ErrNoChange, api.ErrStreamReconfigureNotInProgress},
	{meta.ErrMoveAndScale, api.ErrStreamMoveAndScale},
	{meta.ErrNotMember, api.ErrClusterPeerNotMember},
	{meta.ErrUnknownServer, api.ErrClusterServerNotMember},
}

// metaError converts an error of the meta group, or nil, for a client.
func metaError(err error, fallback *api.Error) error {
	var placement *meta.PlacementError
	var stepDown meta.StepDownError
	switch {
	case err == nil, errors.Is(err, errConcurrentUpdate): // the caller tries again
		return err
	case errors.As(err, &placement), errors.As(err, &stepDown):
		return api.ErrClusterNoPeers.With(err)
	case errors.Is(err, meta.ErrStoreUnavailable): // it is failing over, so the client should try again
		temporary := *api.ErrClusterNotAvailable
		temporary.Description += ": " + err.Error()
		return &temporary
	}
	for _, known := range metaErrors {
		if errors.Is(err, known.cause) {
			return known.public
		}
	}
	return wire.ClientError(err, fallback)
}

const missingDataReason = "it waits for missing data; run `trellis doctor`"

// publicReason says why a copy does not run. The text of a storage driver stays in the log.
func publicReason(err error) string {
	var public *api.Error
	var offline storeMissingError
	if errors.As(err, &public) || errors.As(err, &offline) || errors.Is(err, engine.ErrOutOfRange) {
		return err.Error()
	}
	if missing, ok := errors.AsType[*streamhost.NoStoreError](err); ok && missing.Locked {
		return missing.Error()
	}
	if diagnosis.Of(err).Loss != "" {
		return missingDataReason
	}
	return "its server cannot store it; see that server's log"
}

// storeMissingError names a store that holds a stream and is not configured.
type storeMissingError string

func (e storeMissingError) Error() string { return storeNotConfigured(string(e)) }
