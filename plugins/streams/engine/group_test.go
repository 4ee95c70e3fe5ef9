package engine_test

import (
	"bytes"
	"context"
	"errors"
	"iter"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/core/clock/clocktest"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/test/kit/enginetest"
)

// group replicates one stream between servers in a bubble. It stands for the consensus: a proposal is committed at
// once, unless the test says otherwise, and the connected members follow it before the leader learns of that.
type group struct {
	t         *testing.T
	clock     *clocktest.Manual
	id        layout.StreamID
	created   time.Time
	settings  engine.Settings
	proposals chan func()
	turn      chan struct{} // holds a token while a batch is committed, and guards log and member.followed
	log       [][]storage.Op
	leader    atomic.Pointer[member]
	refusal   atomic.Pointer[error] // if set, the result of every proposal and confirmation
	confirmed atomic.Int64          // confirmations of the leadership
	leased    atomic.Bool

	mu      sync.Mutex
	members []*member
}

// member is a server with a replica of a group's stream.
type member struct {
	*server
	group    *group
	replica  atomic.Pointer[engine.Replica] // nil while it is detached
	writer   *enginetest.Writer
	followed int         // batches of the log
	cutOff   atomic.Bool // it follows nothing, and answers no request
	size     atomic.Int64
	failure  atomic.Pointer[error] // of the latest batch that it could not follow
	probes   atomic.Int64
	outages  chan bool // for each report of an outage, whether another member can read the messages
}

// newGroup founds a stream on some servers, and lets the first one lead.
func newGroup(t *testing.T, settings engine.Settings, size int) (*group, []*member) {
	g := &group{
		t: t, clock: clocktest.New(), id: layout.NewStreamID(), settings: settings,
		proposals: make(chan func(), 1000), turn: make(chan struct{}, 1),
	}
	g.created = g.clock.Now()
	g.settings.Store = "main"
	go func() {
		for commit := range g.proposals {
			g.exclusively(commit)
		}
	}()
	t.Cleanup(func() { close(g.proposals) })
	for range size {
		g.newMember().attach(func(o *engine.ReplicaOptions) { o.Founder = true })
	}
	if size > 0 {
		g.elect(g.members[0])
	}
	return g, g.all()
}

func (g *group) exclusively(f func()) {
	g.turn <- struct{}{}
	defer func() { <-g.turn }()
	f()
}

func (g *group) all() []*member {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Clone(g.members)
}

// newMember adds a server without a replica.
func (g *group) newMember() *member { return g.add(newServerOn(g.t, g.clock)) }

func (g *group) add(s *server) *member {
	m := &member{server: s, group: g, outages: make(chan bool, 100)}
	g.t.Cleanup(func() { m.cutOff.Store(true) })
	g.mu.Lock()
	defer g.mu.Unlock()
	g.members = append(g.members, m)
	return m
}

// join adds a member whose replica is incomplete.
func (g *group) join() *member {
	m := g.newMember()
	m.cutOff.Store(true)
	m.attach()
	return m
}

// elect makes the leader resign, and another member lead.
func (g *group) elect(m *member) {
	g.t.Helper()
	if old := g.leader.Load(); old != nil && old.replica.Load() != nil {
		must(g.t, old.r().Resign(g.t.Context()))
	}
	g.leader.Store(m)
	must(g.t, m.r().Lead())
	m.r().Start()
	synctest.Wait()
}

func (g *group) refuse(err error) { g.refusal.Store(&err) }
func (g *group) accept()          { g.refusal.Store(nil) }

// wantEqual checks that all connected members have the leader's state, in memory and in their stores.
func (g *group) wantEqual() {
	g.t.Helper()
	leader := g.leader.Load()
	synctest.Wait()
	must(g.t, leader.stream.Barrier(g.t.Context()))
	synctest.Wait()
	for i, m := range g.all() {
		if m.cutOff.Load() || m.replica.Load() == nil {
			continue
		}
		if err := m.failure.Load(); err != nil {
			g.t.Fatalf("member %d cannot follow: %v", i, *err)
		}
		must(g.t, m.r().Incomplete())
		want(g.t, "state", m.stream.State(), leader.stream.State())
		want(g.t, "stored messages", m.contents(), leader.contents())
		want(g.t, "consumers", m.stream.AckSnapshots(), leader.stream.AckSnapshots())
		want(g.t, "digest", m.stream.Digest(), leader.stream.Digest())
	}
}

func (m *member) r() *engine.Replica { return m.replica.Load() }

// contents returns the messages in the member's store.
func (m *member) contents() string { return m.stored(m.engine.Replicas()[0].Store, m.group.id) }

func (m *member) attachOptions() engine.ReplicaOptions {
	g := m.group
	o := engine.ReplicaOptions{
		ID: g.id, Name: named("S"), Created: g.created, Settings: g.settings, Config: []byte("config"),
		Frontend: memberFrontend{m.frontend, m}, Replicator: m, Others: m.others, Confirm: m.confirm,
		Leased: g.leased.Load,
	}
	for _, stored := range m.engine.Replicas() {
		o.Settings.Store = stored.Store
	}
	return o
}

func (m *member) attach(changes ...func(*engine.ReplicaOptions)) {
	m.Helper()
	o := m.attachOptions()
	for _, change := range changes {
		change(&o)
	}
	r, err := m.engine.Attach(m.Context(), o)
	must(m, err)
	m.stream = r.Stream()
	m.group.exclusively(func() {
		m.writer = enginetest.NewWriter(m.stores[o.Settings.Store])
		m.replica.Store(r)
	})
}

// release takes the replica out of the group, so that the test can close it.
func (m *member) release() *engine.Replica {
	synctest.Wait()
	return m.replica.Swap(nil)
}

// restart replaces the member's engine, and follows what it has missed.
func (m *member) restart() {
	m.Helper()
	m.release()
	m.reboot()
	m.attach()
	m.resume()
}

// resume connects the member, which follows the batches that it has missed.
func (m *member) resume() {
	m.cutOff.Store(false)
	m.group.exclusively(m.follow)
}

func (m *member) follow() {
	for m.followed < len(m.group.log) && !m.cutOff.Load() && m.r() != nil {
		ops := m.group.log[m.followed]
		if err := m.writer.Follow(m.r(), ops); err != nil {
			m.failure.Store(&err)
			return
		}
		m.disks.observe(ops)
		m.followed++
	}
}

// backlog returns the batches that the member has not followed.
func (m *member) backlog() iter.Seq2[[]storage.Op, error] {
	var batches [][]storage.Op
	m.group.exclusively(func() { batches = m.group.log[m.followed:] })
	return func(yield func([]storage.Op, error) bool) {
		for _, ops := range batches {
			if !yield(ops, nil) {
				return
			}
		}
	}
}

// catchUp copies the stream from another member, and then follows.
func (m *member) catchUp(source *copySource) error {
	m.cutOff.Store(true)
	synctest.Wait()
	source.to = m
	if err := m.r().CatchUp(m.Context(), source); err != nil {
		return err
	}
	m.failure.Store(nil)
	m.resume()
	return nil
}

// copySource implements engine.CopySource.
type copySource struct {
	from, to *member
	diverged bool
	before   func() error // is called before each request
	received int          // bytes
}

func (c *copySource) Diverged() bool { return c.diverged }

func (c *copySource) Fetch(ctx context.Context, request []byte) ([]byte, error) {
	if c.before != nil {
		if err := c.before(); err != nil {
			return nil, err
		}
	}
	response, err := c.from.answer(ctx, request)
	c.received += len(response)
	return response, err
}

func (c *copySource) Cut(ctx context.Context, request []byte) (response []byte, err error) {
	c.from.group.exclusively(func() {
		response, err = c.from.answer(ctx, request)
		c.to.followed = c.from.followed
	})
	return response, err
}

var errUnreachable = errors.New("the member is cut off")

func (m *member) answer(ctx context.Context, request []byte) ([]byte, error) {
	r := m.r()
	switch {
	case m.cutOff.Load():
		return nil, errUnreachable
	case r == nil:
		return nil, nil
	}
	return r.Answer(ctx, request)
}

func (m *member) others() (calls []func(context.Context, []byte) ([]byte, error)) {
	for _, other := range m.group.all() {
		if other != m {
			calls = append(calls, other.answer)
		}
	}
	return calls
}

func (m *member) Propose(ops, private []storage.Op, done func(error)) {
	g := m.group
	ops = cloneOps(ops)
	g.proposals <- func() {
		if err := g.refusal.Load(); err != nil {
			done(*err)
			return
		}
		g.log = append(g.log, ops)
		m.followed++
		m.disks.observe(ops)
		err := m.writer.Write(slices.Concat(ops, private))
		for _, other := range g.all() {
			other.follow()
		}
		done(err)
	}
}

func (m *member) confirm(done func(error)) {
	g := m.group
	g.proposals <- func() {
		g.confirmed.Add(1)
		if err := g.refusal.Load(); err != nil {
			done(*err)
			return
		}
		done(nil)
	}
}

func (m *member) Probe(storage.Op) { m.probes.Add(1) }

func (m *member) Ask(ctx context.Context, request []byte) ([]byte, error) {
	return m.group.leader.Load().answer(ctx, request)
}

func (m *member) HandleOutage(_ context.Context, canRead func(func(context.Context, []byte) ([]byte, error)) bool) {
	m.outages <- slices.ContainsFunc(m.others(), canRead)
}

// memberFrontend records the size that a replica reports.
type memberFrontend struct {
	*eventFrontend
	member *member
}

func (f memberFrontend) Shrunk(held int64) { f.member.size.Store(held) }

func cloneOps(ops []storage.Op) []storage.Op {
	ops = slices.Clone(ops)
	for i := range ops {
		op := &ops[i]
		op.Ranges = slices.Clone(op.Ranges)
		op.Document.Key, op.Document.Value = bytes.Clone(op.Document.Key), bytes.Clone(op.Document.Value)
		op.Records = slices.Clone(op.Records)
		for k := range op.Records {
			r := &op.Records[k]
			r.Subject, r.Header, r.Payload = bytes.Clone(r.Subject), bytes.Clone(r.Header), bytes.Clone(r.Payload)
		}
	}
	return ops
}

// secede lets a member lead a history of its own, which no other member follows. It returns that member's new self.
func (m *member) secede() *member {
	m.Helper()
	g, _ := newGroup(m.group.t, m.group.settings, 0)
	g.id, g.created = m.group.id, m.group.created
	must(m, m.release().Detach(m.Context()))
	alone := g.add(m.server)
	alone.attach()
	g.elect(alone)
	m.group.t.Cleanup(alone.stop) // before its group ends
	return alone
}
