package simulation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/internal/invariant"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/streams/replication/transport/memroutes"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
	"github.com/trellismq/trellis/test/kit/simkit"
)

// cluster is the servers of one run.
type cluster struct {
	*simkit.Journal
	t        *testing.T
	names    []string
	network  *memroutes.Routes
	history  *history
	deployed deploymentHistory
	moves    moveTrace
	mistakes invariant.Mistakes
	logBytes int64
	// prepare, if set before the start, gives each server's feed its Prepare.
	prepare func(server string) error

	delays, identifiers, deployments *rand.Rand

	// Used only by the goroutine that injects the faults.
	stopped map[string]disks // of the servers that do not run
	levels  map[string]int   // the format level of each server's program

	mu      sync.Mutex
	servers map[string]*server // those that run
	backups map[string][]disks
}

func newCluster(t *testing.T, seed uint64, names []string, mistakes invariant.Mistakes) *cluster {
	c := &cluster{
		Journal: new(simkit.Journal), t: t, names: names, mistakes: mistakes,
		network: memroutes.New(names),
		delays:  simkit.Random(seed, 1), identifiers: simkit.Random(seed, 2), deployments: simkit.Random(seed, 3),
		stopped: make(map[string]disks), levels: make(map[string]int),
		servers: make(map[string]*server), backups: make(map[string][]disks),
	}
	c.history = newHistory(c.Journal)
	c.network.SetLatency(func() time.Duration { return 100*time.Microsecond + upTo(c.delays, 400*time.Microsecond) })
	for _, name := range names {
		c.stopped[name] = newDisks()
		c.levels[name] = meta.FormatLevel
	}
	return c
}

func upTo(random *rand.Rand, most time.Duration) time.Duration {
	return time.Duration(random.Int64N(int64(most)))
}

func pick[T any](random *rand.Rand, list ...T) T { return list[random.IntN(len(list))] }

func (c *cluster) close() {
	c.crash(faulty.LoseNothing(), c.names...)
	c.network.Close()
	time.Sleep(time.Minute) // for the Raft library's timers
}

// aborted ends a run that cannot go on. Its cause is in the journal.
type aborted struct{}

func (c *cluster) abort(format string, args ...any) {
	c.Violate(format, args...)
	for _, s := range c.running() {
		c.Logf("%s: meta %+v", s.name, s.meta.Status())
		for _, local := range s.controller.Copies() {
			c.Logf("%s: %+v: %v", s.name, local.Assignment(), local.Err())
			if r := local.Replica(); r != nil {
				c.Logf("%s: %+v", s.name, r.Group().Status())
			}
		}
	}
	panic(aborted{})
}

// await waits until a check passes, for two virtual minutes at most.
func (c *cluster) await(what string, longestPause time.Duration, check func() error) {
	start := time.Now()
	for pause := time.Millisecond; ; pause = min(2*pause, longestPause) {
		err := check()
		if err == nil {
			return
		}
		if time.Since(start) > 2*time.Minute {
			c.abort("timed out waiting for %s: %v", what, err)
		}
		time.Sleep(pause)
	}
}

func (c *cluster) server(name string) *server {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.servers[name]
}

func (c *cluster) running() []*server {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.SortedFunc(maps.Values(c.servers), func(a, b *server) int { return cmp.Compare(a.name, b.name) })
}

func (c *cluster) except(names ...string) []string {
	return slices.DeleteFunc(slices.Clone(c.names), func(name string) bool { return slices.Contains(names, name) })
}

// start starts those of the servers that do not run.
func (c *cluster) start(names ...string) {
	for _, name := range names {
		if c.server(name) != nil {
			continue
		}
		c.Logf("START %s", name)
		s := &server{cluster: c, name: name, disks: c.stopped[name]}
		s.alive.Store(true)
		if err := s.open(c.levels[name]); err != nil {
			c.network.Leave(name)
			s.close()
			c.abort("%s does not start: %v", name, err)
		}
		c.mu.Lock()
		c.servers[name] = s
		c.mu.Unlock()
	}
}

// storeAsSingleServer gives a server that has never run a stream with one message.
func (c *cluster) storeAsSingleServer(name, stream string) {
	s := &server{cluster: c, name: name, disks: c.stopped[name]}
	s.alive.Store(true)
	defer s.close()
	if _, err := s.openEngine(); err != nil {
		c.abort("%s does not start: %v", name, err)
	}
	id := meta.ID{byte(c.identifiers.Uint64())}
	label, settings := engine.Name{Kind: kind, Account: account, Stream: stream}, engine.Settings{Store: dataStore}
	frontend := &service{server: s}
	plain, err := s.engine.CreateWithID(context.Background(), id, label, settings, []byte(stream), frontend)
	if err == nil {
		err = c.history.publish(id, &writer{plain, frontend})
	}
	if err != nil {
		c.abort("%s cannot store a stream: %v", name, err)
	}
}

// remove takes servers out of the running ones, and returns those that were.
func (c *cluster) remove(names []string) (victims []*server) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, name := range names {
		if s := c.servers[name]; s != nil {
			victims = append(victims, s)
			delete(c.servers, name)
		}
	}
	return victims
}

// crash stops servers at the same moment. Their disks keep what the loss leaves.
func (c *cluster) crash(loss faulty.Loss, names ...string) {
	c.Logf("CRASH %v: %v", names, loss)
	victims := c.remove(names)
	for _, s := range victims {
		s.alive.Store(false)
		c.network.Leave(s.name)
	}
	for _, s := range victims {
		c.stopped[s.name] = s.disks.after(loss)
	}
	for _, s := range victims {
		s.close()
	}
}

// stop shuts servers down in an orderly way.
func (c *cluster) stop(names ...string) {
	c.Logf("STOP %v", names)
	for _, s := range c.remove(names) {
		s.stalled.Store(false)
		s.close()
		s.alive.Store(false)
		c.network.Leave(s.name)
		c.stopped[s.name] = s.disks.after(faulty.LoseNothing())
	}
}

// backUp takes a snapshot of each running server's disks.
func (c *cluster) backUp() {
	for _, s := range c.running() {
		backup := s.disks.after(faulty.LoseNothing())
		c.mu.Lock()
		c.backups[s.name] = append(c.backups[s.name], backup)
		c.mu.Unlock()
	}
}

// assignments returns the live assignments as the most recent running server knows them.
func (c *cluster) assignments() (live []*meta.Assignment) {
	var latest *server
	var at [2]uint64
	for _, s := range c.running() {
		status := s.meta.Status()
		if position := [2]uint64{status.Generation, status.Applied}; slices.Compare(position[:], at[:]) >= 0 {
			latest, at = s, position
		}
	}
	if latest == nil {
		return nil
	}
	return latest.meta.List(account)
}

// writer returns the stream on a server that takes its writes, or nil.
func (c *cluster) writer(id meta.ID) *writer {
	for _, s := range c.running() {
		if local := s.controller.Copy(id); local != nil {
			if stream := local.Service().(*service).writable(); stream != nil {
				return stream
			}
		}
	}
	return nil
}

// serves publishes a message to a stream.
func (c *cluster) serves(a *meta.Assignment) error {
	stream := c.writer(a.ID)
	if stream == nil {
		return fmt.Errorf("%s has no leader", a.Name)
	}
	return c.history.publish(a.ID, stream)
}

// settled returns nil if all running servers are healthy, and know the same assignments, none of which is changing.
func (c *cluster) settled() error {
	assignments := c.assignments()
	for _, s := range c.running() {
		if err := s.health(); err != nil {
			return err
		}
		sameRevision := func(a, b *meta.Assignment) bool { return a.Revision == b.Revision }
		if !slices.EqualFunc(s.meta.List(account), assignments, sameRevision) {
			return errors.New(s.name + " has other assignments")
		}
		for _, stray := range s.controller.Strays() {
			if stray.Err == nil {
				return fmt.Errorf("%s has not settled the stray %v", s.name, stray.Name)
			}
		}
	}
	for _, a := range assignments {
		if err := c.settledStream(a); err != nil {
			return fmt.Errorf("%s: %w", a.Name, err)
		}
	}
	return nil
}

func (c *cluster) settledStream(a *meta.Assignment) error {
	if a.Change != nil || a.StoreMove != nil || len(a.Obsolete) > 0 {
		return errors.New("it is changing")
	}
	writer := c.writer(a.ID)
	if writer == nil {
		return errors.New("it has no leader")
	}
	for _, name := range a.Members {
		local := c.server(name).controller.Copy(a.ID)
		if local == nil || local.Stream() == nil || local.Stream().State().Last != writer.State().Last {
			return errors.New("its copy on " + name + " is behind")
		}
		if r := local.Replica(); r != nil && !r.Group().Status().Settled {
			return errors.New("its group has other members")
		}
	}
	return nil
}
