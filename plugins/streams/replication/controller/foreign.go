package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/deletions"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/streams/replication/transport"
	"github.com/trellismq/trellis/sdk/storage"
)

// This file takes over the streams of another cluster, whose copies were restored on this one's servers.

const (
	// lineageGap puts an adopted stream's lineage above those of copies that are restored later.
	lineageGap = 1 << 16
	// quietWait is how long a wait for the other servers is not logged, since they may be starting.
	quietWait = 10 * time.Second
)

// The reasons for which a stray stays offline until [Controller.AdoptWaiting].
var (
	// ErrAwaitsCopies passes when all servers have answered.
	ErrAwaitsCopies = errors.New("it waits for copies that may be better")
	ErrUnproven     = errors.New("it is a replica that the cluster does not know, and may have deleted")
)

var (
	errDeleted  = errors.New("it was deleted after this copy was made")
	errReplaced = errors.New("a newer stream has had its name")
)

// Foreign is what a feed needs to take over the streams of another cluster.
type Foreign struct {
	Transport *transport.Transport
	Deletions *deletions.Record
	// Describe returns the specification of a stream with a stored configuration.
	Describe func(account string, config []byte) (meta.Spec, error)
}

// AwaitsOperator reports whether [Controller.AdoptWaiting] applies to a stray.
func (s *Stray) AwaitsOperator() bool {
	return errors.Is(s.Err, ErrAwaitsCopies) || errors.Is(s.Err, ErrUnproven)
}

// AdoptWaiting lets the strays that await an operator join the cluster, each from the best copy that is online. It
// reports whether there are any.
func (c *Controller) AdoptWaiting() (found bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range c.strays {
		if s.AwaitsOperator() {
			s.ordered = true
			found = true
		}
	}
	return found
}

func (c *Controller) isOrdered(s *Stray) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return s.ordered
}

// startForeign notes which strays have just been restored, before their notes expire.
func (f *Feed) startForeign() {
	for _, s := range f.controller.listStrays() {
		f.restored[s.ID] = f.meta.Restored().Has(s.ID)
	}
	f.controller.network.Store(f.Foreign.Transport)
	f.Foreign.Transport.Handle(survivorMethod, f.controller.answerAsSurvivor)
	f.stop = append(f.stop, func() { RefuseComparisons(f.Foreign.Transport) })
	f.Foreign.Transport.Handle(compareMethod, f.answerCompare)
	f.stop = append(f.stop, func() { f.Foreign.Transport.Handle(compareMethod, nil) })
}

// noteDeletion keeps a deleted stream from returning with the backup of a server that has missed its deletion.
func (f *Feed) noteDeletion(id meta.ID) {
	if err := f.Foreign.Deletions.Add(id); err != nil {
		f.controller.log.Warn("Failed to record the deletion of a stream for backups", "error", err)
	}
}

// mayHaveRivals reports whether other servers may have copies of a stray that the cluster does not know.
func (f *Feed) mayHaveRivals(s *Stray) bool {
	if f.Foreign == nil || s.SharedStore != "" {
		return false
	}
	if s.Stream == nil {
		return s.Name.Kind != ""
	}
	return f.restored[s.ID] && len(s.Stream.Config()) > 0 && f.meta.NeverHad(s.Stream.Created(), true)
}

// adoptBest has a stream assigned to this server if no other has a better copy. That one does it otherwise.
func (f *Feed) adoptBest(s *Stray, compare func() *comparison) error {
	c := f.controller
	ctx, cancel := context.WithTimeout(c.ctx, 2*requestTimeout)
	defer cancel()
	own, err := c.inspect(ctx, s)
	if err != nil {
		return err
	}
	spec, err := f.Foreign.Describe(s.Name.Account, own.config)
	if err != nil {
		return err
	}
	if err := f.meta.Conflict(spec, s.ID); err != nil {
		return err
	}
	copies, err := f.rivals(s, own, compare)
	if err != nil {
		return err
	}
	best := bestCopy(copies)
	if best == nil {
		return errNotAssigned
	}
	if best.State.Server != c.server {
		return nil
	}
	from := meta.Adoption{From: c.server, Last: best.State.Extent.Logged, Replicas: spec.Replicas}
	for _, found := range copies {
		from.Lineage = max(from.Lineage, found.Lineage+lineageGap)
		if found.State.Extent != nil {
			from.Compared = append(from.Compared, found.State.Server)
		}
	}
	a, err := f.meta.AdoptCopy(ctx, spec, s.ID, own.Created, from)
	if err == nil {
		f.changed(a)
	}
	return err
}

// rivals returns all copies of a stray's stream, or why it must not be adopted.
func (f *Feed) rivals(s *Stray, own *candidate, compare func() *comparison) ([]candidate, error) {
	ordered := f.controller.isOrdered(s)
	switch {
	case f.Foreign.Deletions.Has(s.ID):
		return nil, errDeleted
	case !ordered && !f.meta.NeverHad(own.Created, f.restored[s.ID]):
		return nil, ErrUnproven
	}
	all := compare()
	if all.deleted[s.ID] {
		f.noteDeletion(s.ID)
		return nil, errDeleted
	}
	if all.newest[s.Name].After(own.Created) {
		return nil, errReplaced
	}
	if missing := all.missing(own); len(missing) > 0 && !ordered {
		return nil, fmt.Errorf("%w: %s", ErrAwaitsCopies, strings.Join(missing, "; "))
	}
	return all.byID[s.ID], nil
}

// missing says what the comparison lacks to choose among the copies of a stream. One that had a single copy does not
// wait for servers that have never been members.
func (c *comparison) missing(own *candidate) (reasons []string) {
	for _, server := range c.silent {
		reasons = append(reasons, "server "+server+" does not answer")
	}
	if c.routes > 0 && !own.Plain {
		reasons = append(reasons, fmt.Sprintf("%d of the routes do not answer", c.routes))
	}
	for _, found := range c.byID[own.ID] {
		if found.State.Extent == nil {
			reasons = append(reasons, "on server "+found.State.Server+", "+found.State.Unmeasured)
		}
	}
	return reasons
}

// predates reports whether a copy comes from the cluster that an adopted stream had before.
func (c *candidate) predates(from *meta.Adoption) bool {
	return c.State.Server != from.From && c.Lineage < from.Lineage
}

// checkNotBetter fails for such a copy if it has messages that the adopted one lacked.
func (c *candidate) checkNotBetter(from *meta.Adoption) error {
	last := c.State.Extent.Logged
	if slices.Contains(from.Compared, c.State.Server) { // the rest of its log is known to be superseded
		last = c.State.Extent.Stored
	}
	if !c.predates(from) || last <= from.Last {
		return nil
	}
	return fmt.Errorf("it has messages up to %d, and the stream was restored from the copy on server %s, up to %d",
		last, from.From, from.Last)
}

// holdsBetterCopy reports whether joining a stream's group would overwrite such messages.
func (c *Copy) holdsBetterCopy(ctx context.Context, a *meta.Assignment, have LocalState) (bool, error) {
	if a.Adoption == nil || have.Data != Stored || have.Lineage >= a.Adoption.Lineage {
		return false, nil
	}
	found, err := c.controller.readCandidate(ctx, c.stray())
	_, damaged := errors.AsType[*storage.DamageError](err)
	if damaged || errors.Is(err, engine.ErrIncomplete) { // nothing could be restored from it
		return false, nil
	}
	return err == nil && found.checkNotBetter(a.Adoption) != nil, err
}

// restoring returns the condition of the adopted replica while it leaves its former cluster's group, or else nil. That
// group has lost its majority, and restarts without an operator.
func (c *Copy) restoring(have LocalState) *diagnosis.Condition {
	from, server := c.Assignment().Adoption, c.controller.server
	if from == nil || from.From != server || have.Lineage >= from.Lineage {
		return nil
	}
	condition := healing(server, "is being restored from the copy on server "+server)
	condition.Loss = "what no restored copy has"
	return condition
}

// settleRival decides about the stray of a stream that was adopted from another server's copy. It keeps a better copy,
// and deletes another one once the stream has its replicas. It reports false if the stray is no such rival.
func (f *Feed) settleRival(s *Stray, a *meta.Assignment) (isRival bool, err error) {
	c := f.controller
	ctx, cancel := context.WithTimeout(c.ctx, requestTimeout)
	defer cancel()
	found, err := c.inspect(ctx, s)
	if err != nil || !found.predates(a.Adoption) {
		return false, nil
	}
	if err := found.checkNotBetter(a.Adoption); err != nil {
		f.withheld[s.ID] = true
		return true, err
	}
	hasReplicas := a.Change == nil && len(a.Members) >= min(a.Adoption.Replicas, 2)
	if hasReplicas && a.Role(c.server) == meta.Unrelated {
		if err := c.keepForked(c.ctx, s, a); err != nil {
			return true, err
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	unrelated := a.Role(c.server) == meta.Unrelated && c.Copy(s.ID) == nil && f.meta.Get(s.ID) == a
	if hasReplicas && unrelated {
		c.log.Info("Deleting a restored copy of a stream that is served from a better one",
			"account", s.Name.Account, "stream", s.Name.Stream)
		c.Discard(s.ID, a)
	}
	return true, nil
}

// resumeWithheld starts the replicas that were kept out by a better copy, once an operator has deleted that.
func (f *Feed) resumeWithheld() {
	c := f.controller
	for id := range f.withheld {
		if c.hasData(id) {
			continue
		}
		delete(f.withheld, id)
		if a := f.meta.Get(id); a != nil {
			f.changed(a)
		}
	}
}

// awaitedCopies returns why restored streams are not served yet, or nil.
func (f *Feed) awaitedCopies() error {
	strays := f.controller.Strays()
	if len(strays) > 0 && !f.settled.Load() {
		return healing(f.meta.Leader(), "is bringing its stored streams into the cluster")
	}
	for _, s := range strays {
		if errors.Is(s.Err, ErrAwaitsCopies) {
			name := diagnosis.StreamName(s.Name.Account, s.Name.Stream)
			return new(diagnosis.Wait("the other servers", fmt.Sprintf("does not serve the restored stream %s: %v",
				name, s.Err), "Start all servers, or run `trellis doctor`."))
		}
	}
	return nil
}

// logAwaitedCopies logs a wait for the other servers once, if it lasts.
func (f *Feed) logAwaitedCopies(uptime time.Duration) {
	if f.loggedWait || uptime < quietWait {
		return
	}
	if err := f.awaitedCopies(); err != nil {
		f.loggedWait = true
		f.controller.log.Error("Restored streams are offline", "reason", diagnosis.Explain("", err))
	}
}
