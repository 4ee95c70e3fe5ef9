package meta

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/plugins/streams/replication/transport"
	"github.com/trellismq/trellis/plugins/streams/replication/transport/memroutes"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
	"github.com/trellismq/trellis/test/kit/simkit"
)

// testCluster runs the meta group in virtual time: on the real transport, consensus and file driver, with routes and
// disks in memory. Each server is named by one letter, so "ab" stands for two servers.
type testCluster struct {
	t       *testing.T
	routes  *memroutes.Routes
	journal *simkit.Journal
	listed  []string // the servers that all routes list
	volumes map[string]*volume
	servers map[string]*testServer // those that run
	// configure, if set, changes the options of each server that starts.
	configure func(server string, o *Options)
}

// testServer is one run of a server.
type testServer struct {
	*Cluster
	options Options
}

// inCluster runs a test with servers whose routes list each other. None runs yet. Servers up to "f" can be added.
func inCluster(t *testing.T, listed string, test func(*testing.T, *testCluster)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := &testCluster{
			t: t, routes: memroutes.New(letters("abcdef")), journal: new(simkit.Journal), listed: letters(listed),
			volumes: make(map[string]*volume), servers: make(map[string]*testServer),
		}
		c.routes.SetLatency(func() time.Duration { return time.Millisecond })
		defer func() {
			c.stop(c.running())
			c.routes.Close()
			time.Sleep(time.Minute) // for the timers of the Raft library
			if t.Failed() {
				t.Log(c.journal)
			}
		}()
		test(t, c)
	})
}

// inFoundedCluster is inCluster with all listed servers running and current.
func inFoundedCluster(t *testing.T, servers string, test func(*testing.T, *testCluster)) {
	t.Helper()
	inCluster(t, servers, func(t *testing.T, c *testCluster) {
		c.start(servers)
		c.awaitMembers()
		test(t, c)
	})
}

func letters(names string) []string { return strings.Split(names, "") }

func (c *testCluster) running() string { return strings.Join(slices.Sorted(maps.Keys(c.servers)), "") }

func (c *testCluster) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// assigned fails the test unless a request has returned an assignment.
func (c *testCluster) assigned(a *Assignment, err error) *Assignment {
	c.t.Helper()
	if err != nil || a == nil {
		c.t.Fatalf("got %+v, %v", a, err)
	}
	return a
}

func (c *testCluster) start(names string) {
	c.t.Helper()
	for _, name := range letters(names) {
		c.check(c.open(name))
	}
}

func (c *testCluster) open(name string) error {
	c.journal.Logf("START %s", name)
	log := c.journal.Logger(name)
	link, err := c.routes.Connect(name, log)
	c.check(err)
	s := &testServer{options: Options{
		Transport: link, Node: consensus.NewNode(consensus.Options{Server: name, Network: link, Logger: log}),
		Store: c.openStore(name), Log: log, Topology: func() Topology { return c.topology(link) },
		Self: ServerInfo{Cluster: "A", Tags: []string{name}, File: StoreInfo{Incarnation: 1, Capacity: 1000}},
	}}
	if c.configure != nil {
		c.configure(name, &s.options)
	}
	c.servers[name] = s
	s.Cluster, err = Open(c.t.Context(), s.options)
	if err != nil {
		c.stop(name)
	}
	return err
}

func (c *testCluster) topology(link *transport.Transport) Topology {
	linked, routes := link.Peers(), without(c.listed, link.Name())
	return Topology{Peers: linked, Configured: linked, Unanswered: len(without(routes, linked...))}
}

// stop cuts servers off, all at once, and closes them.
func (c *testCluster) stop(names string) {
	c.journal.Logf("STOP %s", names)
	for _, name := range letters(names) {
		c.routes.Leave(name)
	}
	for _, name := range letters(names) {
		s := c.servers[name]
		delete(c.servers, name)
		if s.Cluster != nil {
			s.Close(context.Background())
			if open := s.options.Node.Groups(); slices.Contains(open, s.group.Load()) {
				c.t.Errorf("%s has left its replica open", name)
			}
		}
		s.options.Node.Close()
		s.options.Transport.Close()
		_, _ = s.options.Store.Close(context.Background()) // its disk may be failing
	}
}

func (c *testCluster) restart(names string) {
	c.t.Helper()
	c.stop(names)
	c.start(names)
}

// puppet connects a server that has only a transport, so that the test can speak for it.
func (c *testCluster) puppet(name string) *transport.Transport {
	link, err := c.routes.Connect(name, nil)
	c.check(err)
	c.t.Cleanup(link.Close)
	return link
}

// within fails the test unless a condition comes true in time.
func (c *testCluster) within(limit time.Duration, what string, holds func() bool) {
	c.t.Helper()
	deadline := time.Now().Add(limit)
	for synctest.Wait(); !holds(); synctest.Wait() {
		if time.Now().After(deadline) {
			c.t.Fatalf("%s: not within %v", what, limit)
		}
		time.Sleep(min(limit/20, 50*time.Millisecond))
	}
}

// soon is within for what takes a few round trips, and must not wait for a timer.
func (c *testCluster) soon(what string, holds func() bool) {
	c.t.Helper()
	c.within(50*time.Millisecond, what, holds)
}

// pass lets time pass, and waits for what is due then.
func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// awaitMembers waits until each running server is current under the same leader, takes part in the group as it
// should, and sees exactly the running servers online.
func (c *testCluster) awaitMembers() {
	c.t.Helper()
	c.within(20*time.Second, "all servers being members", func() bool {
		leaders := make(map[string]bool)
		for name, s := range c.servers {
			leaders[s.Leader()] = true
			status := s.Status()
			inGroup := slices.ContainsFunc(status.Members, func(m consensus.MemberStatus) bool {
				return m.Member == status.Self && m.Server == name && m.Voter != s.Observer()
			})
			if !s.Current() || !inGroup || s.online() != c.running() {
				return false
			}
		}
		return len(leaders) == 1
	})
	pass(20 * time.Millisecond) // for the leader to learn that
}

// online returns the members that a server sees online.
func (s *testServer) online() (names string) {
	for _, server := range s.Servers() {
		if server.Online {
			names += server.Name
		}
	}
	return names
}

// logged fails the test unless so many lines of all servers' logs contain a text.
func (c *testCluster) logged(lines int, text string) {
	c.t.Helper()
	if got := c.journal.Count(text); got != lines {
		c.t.Errorf("%d lines have %q, want %d", got, text, lines)
	}
}

func wantError(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Errorf("got %v, want %v", err, want)
	}
}

func wantText(t *testing.T, err error, part string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), part) {
		t.Errorf("got %v, want an error with %q", err, part)
	}
}

// volume is a disk, and the driver of the store on it. Single documents can be damaged.
type volume struct {
	file.Driver
	disk    *faulty.Disk
	damaged sync.Map // the keys of the documents that cannot be read until they are written again
}

func (c *testCluster) volume(name string) *volume {
	if c.volumes[name] == nil {
		disk := faulty.New()
		c.volumes[name] = &volume{Disk: disk, disk: disk}
	}
	return c.volumes[name]
}

// openStore opens the store on a volume. A server's usual volume has the server's name.
func (c *testCluster) openStore(name string) *store.Store {
	c.t.Helper()
	v := c.volume(name)
	const text = `{"dir": "x", "journal_size": 131072, "segment_size": 32768, "reserve": 0}`
	settings, err := conformance.Settings(c.t, v.Describe().Options, text)
	c.check(err)
	opened, err := store.Open(c.t.Context(), store.Options{
		Name: name, Driver: v, Settings: settings, Host: new(conformance.Host), Log: c.journal.Logger(name),
	})
	c.check(err)
	c.t.Cleanup(func() { _, _ = opened.Close(context.Background()) })
	return opened
}

// edit changes the store on a volume that no server has open.
func (c *testCluster) edit(name string, ops ...storage.Op) {
	c.t.Helper()
	s := c.openStore(name)
	c.check(withWriter(c.t.Context(), s, func(w *storeWriter) error { return w.write(c.t.Context(), ops...) }))
	_, err := s.Close(c.t.Context())
	c.check(err)
}

// keys returns those of the documents in a store that have a prefix.
func (c *testCluster) keys(s *store.Store, prefix string) (keys []string) {
	c.t.Helper()
	c.check(withWriter(c.t.Context(), s, func(w *storeWriter) error {
		documents, err := w.Documents(c.t.Context(), []byte(prefix), []byte(prefix+"\xff"), 10_000)
		for _, d := range documents {
			keys = append(keys, string(d.Key))
		}
		return err
	}))
	return keys
}

func (v *volume) Open(ctx context.Context, s *option.Settings, h host.Host) (storage.Store, storage.Opening, error) {
	inner, opening, err := v.Driver.Open(ctx, s, h)
	return damageable{inner, v}, opening, err
}

type damageable struct {
	storage.Store
	volume *volume
}

func (d damageable) Submit(batch *storage.Batch, done func(error)) error {
	for _, op := range batch.Ops {
		d.volume.damaged.Delete(string(op.Document.Key))
	}
	return d.Store.Submit(batch, done)
}

func (d damageable) Documents(ctx context.Context, from, to []byte, n int) ([]storage.Document, error) {
	documents, err := d.Store.Documents(ctx, from, to, n)
	for i, document := range documents {
		if _, damaged := d.volume.damaged.Load(string(document.Key)); damaged {
			return documents[:i], &storage.DamageError{Key: bytes.Clone(document.Key)}
		}
	}
	return documents, err
}
