package rollout

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/host/observe"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

const (
	// prepareTimeout bounds fetching, compiling and opening a module, also on a server that only confirms.
	prepareTimeout = 5 * time.Minute
	// commitTimeout bounds the commit, and abortTimeout the release of the reservations.
	commitTimeout, abortTimeout = 15 * time.Second, 5 * time.Second
)

// coordinator carries out one change.
type coordinator struct {
	*Manager
	Request
	action     api.Action // empty for an adoption
	deployment Deployment

	id       string
	servers  []string // that have been asked to reserve the name
	revision uint64   // of the record that is replaced; 0 for none
	result   api.Result
}

func (c *coordinator) change(v *api.Version) api.Change {
	return api.Change{
		Action: c.action, Time: time.Now().UTC(), User: c.User, Account: c.Account, Server: c.Server, Version: v,
	}
}

// addsChange reports whether the history grows. An adoption, an identical deployment and the acknowledgement of an
// automatic rollback only store it again.
func (c *coordinator) addsChange() bool { return c.action != "" && !c.result.Unchanged }

func (c *coordinator) request(s step) stepRequest {
	return stepRequest{Step: s, ID: c.id, Coordinator: c.Server, Owner: c.Owner, Name: c.Name}
}

func (c *coordinator) report(format string, args ...any) {
	if c.Progress != nil {
		c.Progress(fmt.Sprintf(format, args...))
	}
}

func (m *Manager) coordinates(id string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.coordinated[id] != nil
}

// begin registers the change, so that other servers can fetch its module and check their reservations.
func (c *coordinator) begin() (end func()) {
	c.id = rand.Text()
	u := new(upload)
	if module := c.deployment.Module; module != nil {
		u = &upload{digest: api.Digest(module), module: module}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.coordinated[c.id] = u
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.coordinated, c.id)
	}
}

// run replaces the transform's record, which may be nil, with the one that build makes of it.
func (c *coordinator) run(ctx context.Context, build func(base *Record) (*Record, error)) (*api.Result, error) {
	ctx, leave, err := c.enter(ctx)
	if err != nil {
		return nil, err
	}
	defer leave()
	defer c.begin()()
	c.result = api.Result{Name: c.Name, Owner: c.Owner, DryRun: c.deployment.DryRun}
	next, err := c.prepareAll(ctx, build)
	if err == nil && c.deployment.DryRun {
		c.abort()
		c.result.Current = next.Current()
		c.result.Servers = slices.Sorted(slices.Values(c.servers))
		c.result.Restored = false
		return &c.result, nil
	}
	if err == nil {
		err = c.commit(next)
	}
	var failure *api.Error
	if errors.As(err, &failure) && failure.Code == api.Unknown {
		return nil, err
	}
	if err != nil {
		c.abort()
		if c.result.Shadow == nil {
			return nil, err
		}
		return &c.result, err
	}
	c.result.Current = next.Current()
	if c.addsChange() {
		c.Announce(&api.Event{
			Type: api.EventType, ID: c.id, Name: c.Name, Owner: c.Owner,
			Change: *next.latest(), Previous: c.result.Previous,
		})
	}
	return &c.result, c.confirmAll()
}

// prepareAll does everything that comes before the commit, and returns the new record.
func (c *coordinator) prepareAll(ctx context.Context, build func(*Record) (*Record, error)) (*Record, error) {
	if err := c.checkCluster(ctx, c.action); err != nil {
		return nil, err
	}
	added, err := c.reserveOnline(ctx)
	if err != nil {
		return nil, err
	}
	base, err := c.readBase(ctx)
	if err != nil {
		return nil, err
	}
	c.result.Previous = base.Current()
	next, err := build(base)
	if err != nil {
		return nil, err
	}
	next.ID = c.id
	acknowledges := c.action == api.Rollback && c.result.Unchanged // the policy may no longer allow what runs
	if next.Current() == nil || acknowledges {
		return next, nil
	}
	if err := c.prepareOn(ctx, added, next); err != nil {
		return nil, err
	}
	if c.deployment.Shadow > 0 {
		if err := c.shadow(ctx); err != nil {
			return nil, err
		}
	}
	added, err = c.reserveOnline(ctx) // servers may have come online meanwhile
	if err == nil && len(added) > 0 {
		err = c.prepareOn(ctx, added, next)
	}
	if err == nil && ctx.Err() != nil {
		err = errCancelled
	}
	return next, err
}

var errCancelled = &api.Error{Code: api.Unavailable, Description: "the change was cancelled"}

// reserveOnline reserves the name on the online servers that have not been asked yet, and returns those.
func (c *coordinator) reserveOnline(ctx context.Context) (added []string, err error) {
	online, _ := c.members()
	for _, server := range online {
		if slices.Contains(c.servers, server) {
			continue
		}
		c.servers = append(c.servers, server)
		added = append(added, server)
		if _, _, err := c.call(ctx, server, c.request(stepReserve)); err != nil {
			return nil, err
		}
	}
	return added, nil
}

// readBase returns the current record, or nil.
func (c *coordinator) readBase(ctx context.Context) (*Record, error) {
	e := c.entry(Key(c.Owner, c.Name))
	if c.Cluster != nil {
		if err := c.awaitLeader(ctx); err != nil {
			return nil, err
		}
		records, err := c.clusterRecords()
		if err != nil {
			return nil, err
		}
		if base := records[Key(c.Owner, c.Name)]; base != nil {
			c.revision = base.Revision
			return &base.Record, nil
		}
		if e != nil && e.Cluster == c.Cluster.Meta.ID() {
			return nil, nil // the cluster has forgotten it
		}
	}
	if e == nil {
		return nil, nil
	}
	return &e.Record, nil
}

// outcome is one server's answer to a step.
type outcome struct {
	stepResponse
	lost bool
	err  error
}

// callAll runs a step on several servers at once.
func (c *coordinator) callAll(ctx context.Context, servers []string, q stepRequest) []outcome {
	outcomes := make([]outcome, len(servers))
	var calls sync.WaitGroup
	for i, server := range servers {
		calls.Go(func() {
			o := &outcomes[i]
			o.stepResponse, o.lost, o.err = c.call(ctx, server, q)
		})
	}
	calls.Wait()
	return outcomes
}

// firstError returns the error of the first server that has one. A lost server comes first, because it may be why
// others failed.
func firstError(outcomes []outcome) error {
	var first error
	for _, o := range outcomes {
		if o.lost {
			return o.err
		}
		if first == nil {
			first = o.err
		}
	}
	return first
}

func (c *coordinator) prepareOn(ctx context.Context, servers []string, next *Record) error {
	ctx, cancel := context.WithTimeout(ctx, prepareTimeout)
	defer cancel()
	c.report("opening the transform on %s", countServers(servers))
	v := next.Current()
	q := c.request(stepPrepare)
	q.Version = v
	q.Signatures = next.Signatures[v.Digest]
	q.Trusted = c.action == api.AutoRollback
	q.Restored = !c.addsChange()
	outcomes := c.callAll(ctx, servers, q)
	if c.action == api.Deploy && c.addsChange() {
		numbered := *v // the prepared instances refer to v
		numbered.ModuleVersion = outcomes[0].ModuleVersion
		next.latest().Version = &numbered
	}
	return firstError(outcomes)
}

func countServers(servers []string) string {
	if len(servers) == 1 {
		return "1 server"
	}
	return fmt.Sprintf("%d servers", len(servers))
}

// shadow runs the prepared version beside the installed one on all servers, and judges their reports.
func (c *coordinator) shadow(ctx context.Context) error {
	if err := firstError(c.callAll(ctx, c.servers, c.request(stepStartShadow))); err != nil {
		return err
	}
	c.report("shadowing for %v", c.deployment.Shadow)
	for end := time.Now().Add(c.deployment.Shadow); time.Now().Before(end) && c.allOnline(); {
		if !wait.Sleep(ctx, min(time.Until(end), checkInterval)) {
			return errCancelled
		}
	}
	outcomes := c.callAll(ctx, c.servers, c.request(stepStopShadow))
	if err := firstError(outcomes); err != nil {
		return err
	}
	c.result.Shadow = new(observe.ShadowReport)
	for i, o := range outcomes {
		if c.deployment.Visible != nil {
			o.Shadow.Withhold(c.deployment.Visible)
		}
		c.result.Shadow.Merge(c.servers[i], o.Shadow)
	}
	if err := c.result.Shadow.Check(c.deployment.MaxFailures); err != nil {
		return &api.Error{Code: api.ShadowFailed, Description: err.Error()}
	}
	return nil
}

func (c *coordinator) allOnline() bool {
	online, _ := c.members()
	return !slices.ContainsFunc(c.servers, func(server string) bool { return !slices.Contains(online, server) })
}

// abort releases the reservations. A server that misses it finds out by itself.
func (c *coordinator) abort() {
	ctx, cancel := context.WithTimeout(c.ctx, abortTimeout)
	defer cancel()
	c.callAll(ctx, c.servers, c.request(stepAbort))
}

// commit makes a record the current one. The requester can no longer cancel it.
func (c *coordinator) commit(next *Record) error {
	ctx, cancel := context.WithTimeout(c.ctx, commitTimeout)
	defer cancel()
	if c.Cluster == nil {
		return c.commitAlone(ctx, next)
	}
	d := meta.Deployment{Key: next.Key(), Revision: c.revision, Value: encode(next)}
	for uncertain := false; ; {
		// An attempt with an unknown outcome may be repeated: only one of them can find the revision.
		attempt, cancel := context.WithTimeout(ctx, barrierTimeout)
		err := c.Cluster.Meta.PutDeployment(attempt, d, c.expiredInCluster(next))
		cancel()
		uncertain = uncertain || errors.Is(err, meta.ErrUnknown)
		switch {
		case err == nil || uncertain && c.isCommitted():
			return nil
		case errors.Is(err, meta.ErrConflict) && !uncertain:
			return &api.Error{Code: api.Conflict, Description: "another deployment of " + c.Name + " came first"}
		case (errors.Is(err, meta.ErrUnknown) || errors.Is(err, meta.ErrNoLeader)) && wait.Sleep(ctx, pollInterval):
		case uncertain:
			text := "it is unknown whether the change was committed; either all servers apply it or none does, " +
				"and the history shows which: "
			return &api.Error{Code: api.Unknown, Description: text + err.Error()}
		default:
			return &api.Error{Code: api.Unavailable, Description: "the change was not committed: " + err.Error()}
		}
	}
}

// expiredInCluster is expiredRemovals for the records of the meta group. That deletes a record whatever its revision,
// so the keys of changes in progress are left out.
func (c *coordinator) expiredInCluster(next *Record) []string {
	if next.Current() != nil {
		return nil
	}
	reserved := c.reserved()
	records, _ := c.clusterRecords() // without records, none is deleted
	for _, r := range reserved {
		delete(records, r.key)
	}
	var all []*Record
	for _, known := range records {
		all = append(all, &known.Record)
	}
	return expiredRemovals(all, next)
}

func (c *coordinator) isCommitted() bool {
	records, _ := c.clusterRecords() // without records, it is not known to be committed
	current := records[Key(c.Owner, c.Name)]
	return current != nil && current.ID == c.id
}

// commitAlone is commit for a single server, whose store decides.
func (c *coordinator) commitAlone(ctx context.Context, next *Record) error {
	err := c.whileApplying(ctx, func() error {
		err := c.apply(ctx, &committed{Record: *next}, false)
		if errors.Is(err, errUnconfirmed) {
			c.withdraw(err)
		}
		if err != nil {
			return err
		}
		for _, key := range expiredRemovals(c.Records(), next) {
			if err := c.forget(ctx, c.entry(key)); err != nil {
				c.Log.Warn("The record of a removed transform was not deleted", "error", err)
			}
		}
		return nil
	})
	switch {
	case err == nil:
		return nil
	case errors.Is(err, errUnconfirmed):
		text := "; the server undoes the change when the store responds, but may apply it if it restarts before then"
		return &api.Error{Code: api.Unknown, Server: c.Server, Description: err.Error() + text}
	}
	text := "the change was not committed: " + err.Error()
	return &api.Error{Code: api.Unavailable, Server: c.Server, Description: text}
}

// withdraw has maintain store the running record again, over one that the store may have taken. Otherwise a change that
// has failed would take effect at the next start. The caller holds the applying lock.
func (c *coordinator) withdraw(cause error) {
	defer signal(c.wake)
	c.mu.Lock()
	defer c.mu.Unlock()
	key := Key(c.Owner, c.Name)
	switch old := c.entries[key]; {
	case old == nil:
		tombstone := Record{ID: rand.Text(), Owner: c.Owner, Name: c.Name}
		tombstone.History = []api.Change{{Action: api.Remove, Time: time.Now().UTC(), Server: c.Server}}
		c.entries[key] = &entry{committed: &committed{Record: tombstone}, problem: cause}
	case old.problem == nil:
		c.entries[key] = &entry{committed: old.committed, instance: old.instance, problem: cause}
	}
}

// expiredRemovals returns the keys of the oldest removed transforms of next's owner that exceed keptRemovals. If
// next is a tombstone, they are those of the oldest tombstones.
func expiredRemovals(all []*Record, next *Record) (keys []string) {
	if next.Current() != nil {
		return nil
	}
	if next.IsTombstone() {
		return expiredTombstones(all, next)
	}
	removed := slices.DeleteFunc(slices.Clone(all), func(r *Record) bool {
		return r.Owner != next.Owner || r.Name == next.Name || r.Current() != nil
	})
	return keysAfterLatest(removed, keptRemovals-1)
}

// keysAfterLatest sorts removed, and returns the keys of all but the latest so many.
func keysAfterLatest(removed []*Record, kept int) (keys []string) {
	slices.SortFunc(removed, func(a, b *Record) int { return b.latest().Time.Compare(a.latest().Time) })
	for _, r := range removed[min(len(removed), kept):] {
		keys = append(keys, r.Key())
	}
	return keys
}

// confirmAll waits until every online server runs the committed change, and lists the servers in the result.
func (c *coordinator) confirmAll() error {
	online, offline := c.members()
	if c.Cluster == nil {
		c.result.Servers = online
		return nil
	}
	ctx, cancel := context.WithTimeout(c.ctx, prepareTimeout)
	defer cancel()
	var first error
	for i, o := range c.callAll(ctx, online, c.request(stepConfirm)) {
		var failure *api.Error
		switch {
		case o.err == nil:
			c.result.Servers = append(c.result.Servers, online[i])
		case o.lost && ctx.Err() == nil:
			offline = append(offline, online[i])
		case first == nil && errors.As(o.err, &failure):
			text := "the change is committed, but this server has not completed it: " + failure.Description
			first = &api.Error{Code: api.Incomplete, Server: online[i], Description: text}
		}
	}
	slices.Sort(offline)
	c.result.Offline = offline
	return first
}
