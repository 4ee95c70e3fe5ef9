package consensus

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/plugins/streams/replication/consensus/memnet"
	"github.com/trellismq/trellis/plugins/streams/replication/internal/invariant"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

// testCluster is a set of servers with one group, on the real file driver, a faulty disk and a network in memory.
type testCluster struct {
	t        *testing.T
	net      *memnet.Net
	founders []Member
	id       GroupID
	chance   *rand.Rand // for latencies, the clients and the seeds of the nodes

	// Set before the servers start.
	mistakes      invariant.Mistakes
	dropProposal  func() bool
	watchFrame    func(to string, f *frame)
	reuseIdentity bool // a new disk gets the incarnation of the old one
	logBytes      int64
	unsynced      bool          // see GroupOptions
	alwaysReading bool          // see GroupOptions
	promiseTime   time.Duration // 0 for the default
	lineage       uint64
	holders       []string

	mu           sync.Mutex
	servers      map[string]*testServer // those that run
	disks        map[string]*faulty.Disk
	incarnations map[string]uint64
	damaged      map[string]bool
	wanted       []string
	history      map[uint64]string // what any replica has seen committed
	acknowledged uint64            // the highest sequence
	candidacies  map[candidacy]bool
	violations   []string
	journal      strings.Builder
	serial       int
}

type testServer struct {
	cluster *testCluster
	name    string
	disk    *faulty.Disk
	store   *store.Store
	node    *Node
	toy     *toy
	running atomic.Bool  // false from the moment of a crash
	syncLag atomic.Int64 // added to each sync
	limit   atomic.Int64 // of the number of values; 0 for none
}

// tap notes who asks for votes.
type tap struct {
	Network
	server *testServer
}

type candidacy struct {
	server string
	term   uint64
}

func (t tap) Send(to string, parts ...[]byte) {
	data := parts[0]
	if c := t.server.cluster; frameKind(data[1]) == kindVote {
		f, _ := decodeFrame(data)
		c.mu.Lock()
		c.candidacies[candidacy{t.server.name, f.term}] = true
		c.mu.Unlock()
	}
	if watch := t.server.cluster.watchFrame; watch != nil {
		f, _ := decodeFrame(slices.Concat(parts...))
		watch(to, f)
	}
	t.Network.Send(to, parts...)
}

// checkVote checks that the stored vote is one that was asked for.
func (s *testServer) checkVote(g *Group) {
	c, v := s.cluster, g.disk.Load().vote.get()
	candidate := parseMember(v.votedFor).Server
	c.mu.Lock()
	asked := c.candidacies[candidacy{candidate, v.votedTerm}]
	c.mu.Unlock()
	if v.votedTerm > 0 && candidate != s.name && !asked {
		s.violate("it holds a vote for %q in term %d, which nobody asked for", candidate, v.votedTerm)
	}
}

// inCluster runs a test in virtual time. The named servers are the founders; none runs yet.
func inCluster(t *testing.T, founders string, test func(*testing.T, *testCluster)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, founders, 0)
		defer func() {
			c.close()
			violations, journal := c.findings()
			for _, v := range violations {
				t.Error(v)
			}
			if t.Failed() {
				t.Log(journal)
			}
		}()
		test(t, c)
	})
}

// newTestCluster takes one letter for each founder.
func newTestCluster(t *testing.T, founders string, seed int) *testCluster {
	c := &testCluster{
		t: t, net: memnet.New(), id: GroupID{1}, servers: map[string]*testServer{}, disks: map[string]*faulty.Disk{},
		incarnations: map[string]uint64{}, damaged: map[string]bool{}, history: map[uint64]string{},
		candidacies: map[candidacy]bool{}, chance: newRandom(uint64(seed) + 1),
		wanted: strings.Split(founders, ""),
	}
	c.net.SetLatency(func() time.Duration { return 100*time.Microsecond + c.upTo(400*time.Microsecond) })
	for _, name := range c.wanted {
		c.founders = append(c.founders, Member{name, 1})
	}
	return c
}

func (c *testCluster) upTo(limit time.Duration) time.Duration {
	return time.Duration(c.chance.Int64N(int64(limit)))
}

func (c *testCluster) close() {
	for _, s := range c.running() {
		c.crash(s.name)
	}
	c.net.Close()
	time.Sleep(time.Minute) // for the library's timers
}

func (c *testCluster) findings() (violations []string, journal string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.violations, c.journal.String()
}

// Write adds to the journal, which is shown if the test fails.
func (c *testCluster) Write(line []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.journal.Write(line)
}

func (c *testCluster) logf(format string, args ...any) {
	fmt.Fprintf(c, "%s %s\n", time.Now().Format("04:05.000"), fmt.Sprintf(format, args...))
}

func (s *testServer) violate(format string, args ...any) {
	if c := s.cluster; s.running.Load() {
		text := s.name + ": " + fmt.Sprintf(format, args...)
		c.logf("VIOLATION %s", text)
		c.mu.Lock()
		defer c.mu.Unlock()
		c.violations = append(c.violations, text)
	}
}

// committed checks that no other value was ever committed with a sequence.
func (s *testServer) committed(m *toy, seq uint64, value string) {
	if c := s.cluster; s.running.Load() && m.log[0] == c.id[0] {
		c.mu.Lock()
		before, seen := c.history[seq]
		c.history[seq] = value
		c.mu.Unlock()
		if seen && before != value {
			s.violate("sequence %d was committed as %.12q and as %.12q", seq, before, value)
		}
	}
}

// start starts the servers that are named by the letters.
func (c *testCluster) start(names string) {
	for name := range strings.SplitSeq(names, "") {
		c.join(c.boot(name))
	}
}

// join opens and starts the group on a server that has booted.
func (c *testCluster) join(s *testServer) {
	s.toy = s.open(c.id, c.founders)
	c.startGroup(s)
}

func (c *testCluster) startGroup(s *testServer) {
	c.mu.Lock()
	c.servers[s.name] = s
	s.toy.group.SetMembers(c.wanted)
	c.mu.Unlock()
	s.toy.group.SetHolders(c.holders)
	s.toy.group.Start()
}

// boot starts a server without groups.
func (c *testCluster) boot(name string) *testServer {
	c.logf("START %s", name)
	if c.disks[name] == nil {
		c.disks[name] = faulty.New()
		if c.incarnations[name]++; c.reuseIdentity {
			c.incarnations[name] = 1
		}
	}
	s := &testServer{cluster: c, name: name, disk: c.disks[name]}
	driver := file.Driver{Disk: s.disk}
	settings, err := conformance.Settings(c.t, driver.Describe().Options,
		`{"dir":"x","journal_size":1048576,"segment_size":262144}`)
	if err != nil {
		c.t.Fatal(err)
	}
	s.store, err = store.Open(context.Background(), store.Options{
		Name: "file", Driver: driver, Settings: settings, Host: new(conformance.Host),
		Log: slog.New(slog.DiscardHandler),
	})
	if err != nil { // too damaged to open: the operator replaces the disk
		c.logf("REPLACING the disk of %s: %v", name, err)
		if !c.damaged[name] {
			c.t.Fatal(err)
		}
		delete(c.disks, name)
		delete(c.damaged, name)
		return c.boot(name)
	}
	if _, opening := s.store.Session(); c.damaged[name] && len(opening.Damage) > 0 {
		c.incarnations[name]++
	}
	logger := slog.New(slog.NewTextHandler(c, &slog.HandlerOptions{Level: slog.LevelDebug})).With("on", name)
	s.node = NewNode(Options{
		Server: name, Network: tap{c.net.Join(name), s}, Logger: logger, Seed: c.chance.Uint64(), Mistakes: c.mistakes,
	})
	s.node.dropProposal = c.dropProposal
	s.node.promiseTime = cmp.Or(c.promiseTime, defaultPromiseTime)
	s.running.Store(true)
	return s
}

// open opens a group with a toy machine, and does not start it.
func (s *testServer) open(id GroupID, founders []Member) *toy {
	c, ctx := s.cluster, context.Background()
	session, opening := s.store.Session()
	m := &toy{server: s, session: &slowStore{Store: session, server: s}}
	m.log[copy(m.log[:], id[:])] = 1
	var err error
	m.group, err = s.node.OpenGroup(ctx, GroupOptions{
		ID: id, Name: "toy", Store: m.session, StoreEpoch: opening.Epoch, Incarnation: c.incarnations[s.name],
		Bootstrap: founders, Lineage: c.lineage, Machine: m, LogBytes: c.logBytes, Quota: m.quota,
		Unsynced: c.unsynced, AlwaysReading: c.alwaysReading,
		OnChange: func(status Status) {
			m.locked(func() { m.published = status })
			c.logf("%s %s", s.name, summary(status))
		},
	})
	if err != nil {
		c.t.Fatal(err)
	}
	s.checkVote(m.group)
	if logs, _ := session.Logs(ctx, m.log, 1); len(logs) == 0 || logs[0].ID != m.log {
		err = m.write(ctx, storage.Op{Kind: storage.Create, Log: m.log})
	}
	if err != nil || m.Reload(ctx) != nil {
		m.group.Resync()
	}
	return m
}

func summary(s Status) string {
	var members []string
	for _, m := range s.Members {
		members = append(members, fmt.Sprintf("%s/%x/%t", m.Server, m.Incarnation&0xfff, m.Voter))
	}
	return fmt.Sprintf(
		"%x %s leader=%q leading=%t current=%t catching=%t term=%d log=%d..%d commit=%d applied=%d %v err=%v",
		s.Self.Incarnation&0xfff, s.State, s.Leader, s.Leading, s.Current, s.CatchingUp, s.Term, s.FirstIndex,
		s.LastIndex, s.Commit, s.Applied, members, s.Err)
}

// crash cuts the power of the servers that are named by the letters, all at once.
func (c *testCluster) crash(names string) { c.crashWith(names, faulty.LoseUnsynced()) }

func (c *testCluster) crashWith(names string, loss faulty.Loss) {
	c.logf("CRASH %s", names)
	var victims []*testServer
	for name := range strings.SplitSeq(names, "") {
		s := c.server(name)
		c.mu.Lock()
		delete(c.servers, name)
		c.mu.Unlock()
		c.net.Leave(name)
		victims = append(victims, s)
	}
	synctest.Wait() // whatever still happens at this instant reaches no disk
	for _, s := range victims {
		c.disks[s.name] = s.disk.Crash(loss)
		s.running.Store(false)
	}
	for _, s := range victims {
		s.node.Close()
		_, _ = s.store.Close(context.Background()) // its disk may be failing
	}
}

// snapshot returns a function that crashes a server, and takes its disk back to what it holds now.
func (c *testCluster) snapshot(name string) (restore func()) {
	disk, incarnation := c.server(name).disk.Crash(faulty.LoseUnsynced()), c.incarnations[name]
	return func() {
		if c.server(name) != nil {
			c.crash(name)
		}
		c.logf("RESTORE %s", name)
		c.disks[name], c.incarnations[name] = disk, incarnation
	}
}

// wipe crashes servers and replaces their disks.
func (c *testCluster) wipe(names string) {
	c.crash(names)
	for name := range strings.SplitSeq(names, "") {
		delete(c.disks, name)
	}
}

func (c *testCluster) server(name string) *testServer {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.servers[name]
}

func (c *testCluster) group(name string) *Group { return c.server(name).toy.group }

func (c *testCluster) running() (servers []*testServer) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range c.servers {
		servers = append(servers, s)
	}
	slices.SortFunc(servers, func(a, b *testServer) int { return strings.Compare(a.name, b.name) })
	return servers
}

func (c *testCluster) setMembers(names string) {
	c.logf("MEMBERS %s", names)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.wanted = strings.Split(names, "")
	for _, s := range c.servers {
		s.toy.group.SetMembers(c.wanted)
	}
}

// eventually polls a condition, and returns whether it came true within the limit.
func eventually(limit time.Duration, condition func() bool) bool {
	start := time.Now()
	for pause := time.Millisecond; !condition(); pause = min(pause+time.Millisecond, 100*time.Millisecond) {
		if time.Since(start) > limit {
			return false
		}
		time.Sleep(pause)
	}
	return true
}

// within fails the test unless a condition comes true in time.
func (c *testCluster) within(limit time.Duration, what string, condition func() bool) {
	c.t.Helper()
	if !eventually(limit, condition) {
		c.dump()
		c.t.Fatalf("%s: not within %v", what, limit)
	}
}

func (c *testCluster) dump() {
	for _, s := range c.running() {
		c.logf("STATE %s %s values=%d", s.name, summary(s.toy.group.Status()), len(s.toy.list()))
	}
}

// findLeader returns the leader with the highest term, or nil.
func (c *testCluster) findLeader() (leader *testServer) {
	var term uint64
	for _, s := range c.running() {
		if status := s.toy.group.Status(); status.Leading && status.Term > term {
			leader, term = s, status.Term
		}
	}
	return leader
}

func (c *testCluster) leader() (leader *testServer) {
	c.t.Helper()
	c.within(20*time.Second, "a leader", func() bool { leader = c.findLeader(); return leader != nil })
	return leader
}

// others returns the letters of the running servers but one.
func (c *testCluster) others(name string) (names string) {
	for _, s := range c.running() {
		if s.name != name {
			names += s.name
		}
	}
	return names
}

// submit appends a unique value with some padding. The channel gets the outcome; it is nil if the server does not lead.
func (s *testServer) submit(padding int) <-chan error {
	c := s.cluster
	c.mu.Lock()
	c.serial++
	value := fmt.Sprintf("%s%d %s", s.name, c.serial, strings.Repeat("x", padding))
	c.mu.Unlock()
	outcome := make(chan error, 1)
	taken := s.toy.append(value, func(seq uint64, err error) {
		if err == nil && s.running.Load() {
			s.committed(s.toy, seq, value)
			c.mu.Lock()
			c.acknowledged = max(c.acknowledged, seq)
			c.mu.Unlock()
		}
		outcome <- err
	})
	if !taken {
		return nil
	}
	return outcome
}

// read has the leadership confirmed, after which the replica's values must have included all acknowledged ones. It
// returns nil if the replica does not lead.
func (s *testServer) read() <-chan error { return s.readWith(s.toy.group.ConfirmLeadership) }

// readByLease is read, but needs no round while the leader has a lease.
func (s *testServer) readByLease() <-chan error {
	g := s.toy.group
	return s.readWith(func(done func(error)) error {
		if !g.HoldsLease() {
			return g.ConfirmLeadership(done)
		}
		done(nil)
		return nil
	})
}

func (s *testServer) readWith(confirm func(done func(error)) error) <-chan error {
	c, m := s.cluster, s.toy
	c.mu.Lock()
	acknowledged := c.acknowledged
	c.mu.Unlock()
	m.mu.Lock()
	defer m.mu.Unlock()
	seen, outcome := uint64(len(m.values)), make(chan error, 1)
	done := func(err error) {
		if err == nil && seen < acknowledged && s.running.Load() {
			s.violate("a stale read of %d values was confirmed, and %d were acknowledged", seen, acknowledged)
		}
		outcome <- err
	}
	if !m.leading || confirm(done) != nil {
		return nil
	}
	return outcome
}

// write commits values one after the other.
func (c *testCluster) write(count, padding int) {
	c.t.Helper()
	for range count {
		c.within(20*time.Second, "a commit", func() bool {
			outcome := c.leader().submit(padding)
			return outcome != nil && <-outcome == nil
		})
	}
}

// disagreement says how the wanted replicas differ from each other or from what was committed, or returns "".
func (c *testCluster) disagreement() string {
	leader := c.findLeader()
	if leader == nil {
		return "there is no leader"
	}
	values := leader.toy.list()
	for _, s := range c.running() {
		if !slices.Contains(c.wanted, s.name) {
			continue
		}
		status := s.toy.group.Status()
		voter := slices.ContainsFunc(status.Members, func(m MemberStatus) bool {
			return m.Member == status.Self && m.Voter
		})
		if !status.Current || !status.Settled || !voter || status.Applied != leader.toy.group.Status().LastIndex {
			return s.name + " is not a current voter of the wanted membership"
		}
		stored, err := s.toy.stored(context.Background(), 1)
		if err != nil || !slices.Equal(stored, values) || !slices.Equal(s.toy.list(), values) {
			return fmt.Sprintf("%s differs from the leader (%v)", s.name, err)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for seq, value := range c.history {
		if seq > uint64(len(values)) || values[seq-1] != value {
			return fmt.Sprintf("committed value %d is lost", seq)
		}
	}
	return ""
}

// converge waits until all wanted replicas that run are equal, and hold all that was ever committed.
func (c *testCluster) converge() {
	c.t.Helper()
	if !eventually(30*time.Second, func() bool { return c.disagreement() == "" }) {
		c.dump()
		c.t.Fatal(c.disagreement())
	}
}

// forget drops the values after a sequence from the history, for tests that lose them on purpose.
func (c *testCluster) forget(after int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for seq := range c.history {
		if seq > uint64(after) {
			delete(c.history, seq)
		}
	}
}
