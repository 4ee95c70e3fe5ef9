//go:build integration

package jscluster

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// editedStore is one store of a generated storage block.
type editedStore struct{ name, driver, path, moveFrom string }

// editedBlock is a generated storage block.
type editedBlock struct {
	stores []editedStore
	roles  [2]string // default and memory
}

func (b editedBlock) String() (text string) {
	for _, s := range b.stores {
		settings := map[string]string{
			"file":   `, journal_size: 1MB, dir: "DIR/` + s.path + `"`,
			"sqlite": `, file: "DIR/` + s.path + `.db"`,
		}[s.driver]
		if s.moveFrom != "" {
			settings += ", move_from: [" + s.moveFrom + "]"
		}
		text += fmt.Sprintf("%s { driver: %s%s }, ", s.name, s.driver, settings)
	}
	for i, role := range []string{"default", "memory"} {
		if b.roles[i] != "" {
			text += role + ": " + b.roles[i] + ", "
		}
	}
	return text
}

// without returns the block without a store, whose roles go to an heir.
func (b editedBlock) without(i int, heir string) editedBlock {
	for role, name := range b.roles {
		if name == b.stores[i].name {
			b.roles[role] = heir
		}
	}
	if b.roles[1] == "default" {
		b.roles[1] = ""
	}
	b.stores = slices.Delete(slices.Clone(b.stores), i, i+1)
	return b
}

// editedStream is what clients have had acknowledged of a stream and its consumer.
type editedStream struct {
	name        string
	last, acked uint64
}

// editRun is one seed of the test.
type editRun struct {
	*swapCluster
	random  *rand.Rand
	app     *client
	names   int
	history map[string][]editedBlock // the blocks that each server has accepted
	streams []*editedStream
}

func (r *editRun) newName(prefix string) string {
	r.names++
	return fmt.Sprint(prefix, r.names)
}

func (r *editRun) active(s *testcluster.Server) editedBlock {
	return r.history[s.Name][len(r.history[s.Name])-1]
}

// edit returns a server's block with one change, which need not be valid.
func (r *editRun) edit(s *testcluster.Server) editedBlock {
	b := r.active(s)
	b.stores = slices.Clone(b.stores)
	driver := []string{"file", "sqlite", "file", "sqlite", "memory"}[r.random.IntN(5)]
	name := r.newName("s")
	fresh := editedStore{name: name, driver: driver, path: name}
	other := "default"
	if j := r.random.IntN(len(b.stores) + 1); j < len(b.stores) {
		other = b.stores[j].name
	}
	i, kind := 0, r.random.IntN(2)
	if len(b.stores) > 0 {
		i = r.random.IntN(len(b.stores))
		kind = r.random.IntN(11)
	}
	switch kind {
	case 0: // add
		b.stores = append(b.stores, fresh)
		b.roles[0] = name
	case 1, 2: // add with a move
		fresh.moveFrom = b.roles[0]
		b.stores = append(b.stores, fresh)
		b.roles[0] = name
	case 3: // remove
		b = b.without(i, "default")
	case 4: // replace
		b = b.without(i, name)
		b.stores = append(b.stores, fresh)
	case 5: // rename
		renamed := b.stores[i]
		renamed.name = name
		b = b.without(i, name)
		b.stores = append(b.stores, renamed)
	case 6:
		b.stores[i].driver = driver
	case 7:
		b.roles[r.random.IntN(len(b.roles))] = other
	case 8:
		b.stores[i].moveFrom = other
	case 9:
		b.stores[i].moveFrom = ""
	default: // undo
		return r.history[s.Name][len(r.history[s.Name])-2]
	}
	return b
}

// pause lets a move get to some step, or to none.
func (r *editRun) pause() {
	time.Sleep([]time.Duration{0, 0, 3, 30, 300, 1500}[r.random.IntN(6)] * time.Millisecond)
}

// rollOut reloads each server with a block. One that refuses it gets its last file back.
func (r *editRun) rollOut(b editedBlock) {
	r.t.Log("reload:", b)
	for _, i := range r.random.Perm(len(r.Servers)) {
		s := r.Servers[i]
		r.configure(s, b.String())
		if err := s.Node().Reload(r.t.Context()); err != nil {
			r.t.Logf("%s refuses: %v", s.Name, err)
			r.configure(s, r.active(s).String())
		} else {
			r.history[s.Name] = append(r.history[s.Name], b)
		}
	}
	r.pause()
}

// kill stops a server, and discards what its shutdown has written.
func (r *editRun) kill(s *testcluster.Server) {
	images := make(map[string]string)
	synctest.Wait()
	for _, dir := range []string{s.Node().Options().JetStream.StoreDir, filepath.Join(r.dir, s.Name)} {
		images[dir] = filepath.Join(r.t.TempDir(), "image")
		check(r.t, os.CopyFS(images[dir], os.DirFS(dir)))
	}
	s.Kill()
	for dir, image := range images {
		check(r.t, os.RemoveAll(dir))
		check(r.t, os.Rename(image, dir))
	}
}

// deleteVolatile deletes the streams that a server has in memory, since a restart may lose them.
func (r *editRun) deleteVolatile(s *testcluster.Server) {
	e := wiring.Get[*engine.Engine](s.Node().Host())
	volatile := make(map[string]bool)
	for _, plain := range e.Streams() {
		volatile[plain.Name().Stream] = e.Volatile(r.t.Context(), plain.Settings().Store)
	}
	for _, replica := range e.Replicas() {
		volatile[replica.Name.Stream] = e.Volatile(r.t.Context(), replica.Store)
	}
	r.streams = slices.DeleteFunc(r.streams, func(stream *editedStream) bool {
		if volatile[stream.name] {
			r.app.must("STREAM.DELETE."+stream.name, "", nil)
		}
		return volatile[stream.name]
	})
}

func (r *editRun) restart(s *testcluster.Server) {
	if r.random.IntN(2) == 0 {
		r.t.Log("kill", s.Name)
		r.kill(s)
	} else {
		r.t.Log("stop", s.Name)
		s.Stop()
	}
	s.Start()
}

// omitStore restarts a server without one of its stores, which a reload then brings back.
func (r *editRun) omitStore(s *testcluster.Server) {
	whole := r.active(s)
	partial := whole.without(r.random.IntN(len(whole.stores)), "default")
	r.t.Log("start with:", partial)
	r.configure(s, partial.String())
	r.restart(s)
	r.pause()
	r.configure(s, whole.String())
	s.Reload()
}

func (r *editRun) addStream() {
	name, replicas := r.newName("S"), []int{1, len(r.Servers)}[r.random.IntN(2)]
	r.t.Logf("create %s with %d replicas", name, replicas)
	r.app.must("STREAM.CREATE."+name, streamConfig(name, replicas, ""), nil)
	r.app.must("CONSUMER.CREATE."+name+".C",
		`{"stream_name":"`+name+`","config":{"durable_name":"C","ack_policy":"explicit","ack_wait":1000000000}}`, nil)
	r.streams = append(r.streams, &editedStream{name: name})
}

func (r *editRun) underWrites(action func()) {
	if len(r.streams) == 0 {
		action()
		return
	}
	s := r.streams[r.random.IntN(len(r.streams))]
	s.last = r.app.publishDuring(s.name, s.last+1, action)
}

// expectServing stores a message in each stream, and has its consumer go on from its last acknowledgement.
func (r *editRun) expectServing() {
	js, err := jetstream.New(r.app.nc, jetstream.WithDefaultTimeout(time.Second))
	check(r.t, err)
	for _, s := range r.streams {
		s.last++
		r.app.publish(s.name, s.last, s.last)
		// A change of leader can lose a request, a delivery or a confirmation.
		poll.Until(r.t, func() error {
			consumer, err := js.Consumer(r.app.ctx, s.name, "C")
			if err != nil {
				return fmt.Errorf("%s: %w", s.name, err)
			}
			floor := consumer.CachedInfo().AckFloor.Stream
			if floor < s.acked || floor > s.acked+1 {
				r.t.Fatalf("%s has the ack floor %d, and had %d", s.name, floor, s.acked)
			}
			if floor > s.acked {
				return nil
			}
			m, err := consumer.Next(jetstream.FetchMaxWait(time.Second))
			if err != nil {
				return fmt.Errorf("%s: %w", s.name, err)
			}
			if string(m.Data()) != fmt.Sprint(s.acked+1) {
				return fmt.Errorf("%s delivers %s after %d", s.name, m.Data(), s.acked)
			}
			_, err = r.app.nc.Request(m.Reply(), nil, time.Second)
			return err
		})
		s.acked++
	}
}

func (r *editRun) step() {
	s := r.Servers[r.random.IntN(len(r.Servers))]
	switch kind := r.random.IntN(10); {
	case kind < 2 || len(r.streams) == 0:
		r.addStream()
	case kind < 4:
		r.deleteVolatile(s)
		r.underWrites(func() {
			r.rollOut(r.edit(s))
			r.restart(s)
		})
		r.awaitHealthy()
	case kind == 4 && len(r.active(s).stores) > 0:
		r.deleteVolatile(s)
		r.omitStore(s)
		r.awaitHealthy()
	default:
		r.underWrites(func() {
			for range 1 + r.random.IntN(2) {
				r.rollOut(r.edit(s))
			}
		})
	}
	r.expectServing()
}

// finish brings back all stores that were ever configured, and empties them into a last one.
func (r *editRun) finish() {
	all := make(map[string][]editedStore)
	sources := []string{"default"}
	for server, history := range r.history {
		for _, b := range slices.Backward(history) {
			for _, s := range b.stores {
				s.moveFrom = ""
				if !slices.ContainsFunc(all[server], func(later editedStore) bool { return later.path == s.path }) {
					all[server] = append(all[server], s)
					sources = append(sources, s.name)
				}
			}
		}
	}
	sources = slices.Compact(slices.Sorted(slices.Values(sources)))
	last := editedStore{name: "last", driver: "file", path: "last", moveFrom: strings.Join(sources, ", ")}
	for _, s := range r.Servers {
		r.configure(s, editedBlock{stores: append(all[s.Name], last)}.String())
		s.Reload()
	}
	r.expectServing()
	for _, source := range sources {
		r.awaitMove(source, "has moved to", "has nothing")
	}
	r.reload(editedBlock{stores: []editedStore{last}}.String())
	for _, s := range r.Servers {
		r.restart(s)
		r.awaitHealthy()
	}
	r.expectServing()
	for _, s := range r.streams {
		r.app.expectMessages(s.name, s.last)
	}
}

func TestNoEditOfTheStorageBlockStrandsData(t *testing.T) {
	for _, size := range []int{1, 3} {
		for seed := range testsize.Pick(3, 48) / size {
			t.Run(fmt.Sprintf("%d servers, seed %d", size, seed), func(t *testing.T) {
				vnet.Test(t, func(t *testing.T) { runEdits(t, size, uint64(seed)) })
			})
		}
	}
}

// runEdits uses TOML for every other seed.
func runEdits(t *testing.T, size int, seed uint64) {
	r := startEdits(t, size, seed, seed%2 == 1)
	for range 14 {
		r.step()
	}
	r.finish()
}

func startEdits(t *testing.T, size int, seed uint64, toml bool) *editRun {
	first := editedBlock{roles: [2]string{"default"}}
	r := &editRun{
		swapCluster: startSwapCluster(t, size, first.String()),
		random:      rand.New(rand.NewPCG(seed, uint64(size))), history: make(map[string][]editedBlock),
	}
	for _, s := range r.Servers {
		r.history[s.Name] = []editedBlock{first}
		s.Settings.TOML = toml
	}
	nc, err := vnet.Connect(r.Servers[0].URL(), r.Servers[0].Dialer(), nats.UserInfo("app", "app"),
		nats.MaxReconnects(-1), nats.ReconnectWait(50*time.Millisecond))
	check(t, err)
	t.Cleanup(nc.Close)
	r.app = newClient(t, nc)
	return r
}
