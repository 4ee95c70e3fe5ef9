package stantest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/nats-io/stan.go"

	"github.com/trellismq/trellis/plugins/streaming/internal/cluster"
	"github.com/trellismq/trellis/plugins/streaming/internal/registry"
	"github.com/trellismq/trellis/plugins/streaming/store"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/shortdir"
)

// rescue waits until the node finds so many groups without a majority, and rescues them.
func (f *fixture) rescue(groups int) {
	f.Helper()
	eventually(f, "the loss is noticed", func() bool {
		lost, err := f.server.Rescue(context.Background(), false)
		return err == nil && len(lost) == groups
	})
	lost, err := f.server.Rescue(context.Background(), true)
	must(f, err)
	for _, r := range lost {
		if !r.Done {
			f.Fatalf("%q was not rescued: %s", r.Stream, r.Error)
		}
	}
}

func TestRescue(t *testing.T) {
	runVirtual(t, map[string]func(*testing.T){
		"a survivor continues and the others rejoin": func(t *testing.T) {
			all := startNodes(t, nil)
			p, seen := newPublisher(t, all[0].broker.URL()), map[uint64]string{}
			s := p.subscribe("foo", stan.DurableName("d"))
			p.publish("foo", "1", "2")
			all.awaitMessages("foo", s.await(seen, "1", "2"))
			all[0].rescue(0)

			survivor := all.without(all.leader())[0]
			gone := all.without(survivor)
			for _, f := range gone {
				f.cut(true)
				f.stop()
			}
			survivor.rescue(2)
			p.publish("foo", "3")
			p.publish("new", "1")
			s.await(seen, "3")

			gone[0].cut(false)
			back := nodes{gone[0].start(), newNode(t, survivor, *gone[1].options.Cluster).start()} // old store, empty store
			p.publish("foo", "4")
			s.await(seen, "4")
			for _, channel := range []string{"foo", "new"} {
				back.awaitMessages(channel, append(back, survivor).leader().channel(channel).LastSequence)
			}
		},
		"a rescued channel continues after the position of its subscriptions": testRescueSkipsLostSequences,
	})
}

// startIdleNodes starts two nodes that serve no clients. stop closes the second one.
func startIdleNodes(t *testing.T) (all []*cluster.Node, leader *atomic.Pointer[cluster.Node], stop func()) {
	leader = new(atomic.Pointer[cluster.Node])
	f, ctx := new(fixture), t.Context()
	for _, id := range []string{"a", "b"} {
		f = newFixture(t, "file", f.broker)
		e, release, err := f.openEngine(ctx)
		must(t, err)
		n, err := cluster.Start(ctx, cluster.Options{
			Membership: cluster.Membership{NodeID: id, Peers: []string{"a", "b"}, Incarnation: incarnations.Add(1)},
			ClusterID:  clusterID, Network: f.options.Network, Engine: e, Store: store.Config{Store: "main"},
			Log: slog.New(slog.DiscardHandler), OnChannelLead: func(string) {}, OnStop: func(err error) { t.Error(err) },
			Serve: func(ctx context.Context, n *cluster.Node) error {
				leader.Store(n)
				<-ctx.Done()
				return nil
			},
		})
		must(t, err)
		all, stop = append(all, n), sync.OnceFunc(func() {
			must(t, errors.Join(n.Close(context.Background()), release(context.Background())))
		})
		t.Cleanup(stop)
	}
	eventually(t, "a node leads", func() bool { return leader.Load() != nil })
	return all, leader, stop
}

// A server deletes the subscriptions of a channel that its backend does not return.
func TestALeaderDoesNotLeaveOutAChannelThatIsNotOpen(t *testing.T) {
	onVirtualTime(t, func(t *testing.T) {
		_, leader, _ := startIdleNodes(t)
		persist(t, func() error {
			listed := &registry.Channel{Name: "foo", StreamID: "not opened yet."}
			return leader.Load().Registry().Write(t.Context(), listed)
		})
		if channels, err := leader.Load().Channels(t.Context()); err == nil && channels["foo"] == nil {
			t.Fatal("the channel is left out")
		}
	})
}

// testRescueSkipsLostSequences stores a position beyond the channel's end, as if only a lost node had the messages.
func testRescueSkipsLostSequences(t *testing.T) {
	all, leader, stop := startIdleNodes(t)
	ctx := t.Context()
	persist(t, func() error {
		_, err := leader.Load().Create(ctx, "foo")
		return cmp.Or(err, leader.Load().Registry().Write(ctx, &registry.Group{ID: 1, Channel: "foo", LastSent: 10}))
	})
	stop()
	eventually(t, "the channel has advanced", func() bool {
		_, _ = all[0].Rescue(ctx, true) // it does nothing until the loss is noticed
		channels, err := all[0].Channels(ctx)
		return err == nil && channels["foo"] != nil && channels["foo"].State().Last == 10
	})
}

// loseOneOfTwoNodes returns a client, and a configuration with the survivor's admin socket.
func loseOneOfTwoNodes(t *testing.T) (publisher, string) {
	t.Helper()
	url := server.Start(t, server.Options{}).URL("")
	socket := filepath.Join(shortdir.New(t), "s")
	node := func(id, more string) *server.Server {
		return server.Start(t, server.Options{Config: more + fmt.Sprintf(
			"streaming { store: file, dir: %q, ns: %q, cluster { node_id: %s, peers: [a, b] } }",
			t.TempDir(), url, id)})
	}
	admin := fmt.Sprintf("admin_socket: %q\n", socket)
	node("a", admin)
	lost, p := node("b", ""), newPublisher(t, url)
	p.publish("foo", "1")
	lost.Kill()
	config := filepath.Join(t.TempDir(), "admin.conf")
	must(t, os.WriteFile(config, []byte(admin), 0o600))
	return p, config
}

func TestDoctorNamesTheLostNodeAndRescues(t *testing.T) {
	t.Parallel()
	p, config := loseOneOfTwoNodes(t)
	doctor := func(flags ...string) (string, error) {
		flags = append([]string{"doctor", "-c", config}, flags...)
		out, err := exec.Command(server.Binary(t), flags...).CombinedOutput()
		return string(out), err
	}
	persist(t, func() error {
		out, err := doctor()
		if err == nil || !strings.Contains(out, "node:b") || !strings.Contains(out, "--accept-loss streaming ") {
			return fmt.Errorf("%v: %s", err, out)
		}
		return nil
	})
	if out, err := doctor("--accept-loss", "streaming", "--yes"); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	p.publish("foo", "2")
	p.subscribe("foo").await(map[uint64]string{}, "1", "2")
	persist(t, func() error {
		if out, _ := doctor(); !strings.Contains(out, "node:b") || strings.Contains(out, "streaming") {
			return fmt.Errorf("more than the lost node waits: %s", out)
		}
		return nil
	})
}

func TestRescueCommandPlansAndRescues(t *testing.T) {
	t.Parallel()
	p, config := loseOneOfTwoNodes(t)
	rescue := func(flags ...string) (string, error) {
		flags = append([]string{"cluster", "rescue", "-c", config}, flags...)
		out, err := exec.Command(server.Binary(t), flags...).CombinedOutput()
		return strings.Join(strings.Fields(string(out)), " "), err
	}
	persist(t, func() error {
		out, err := rescue("--streaming")
		if err == nil || !strings.Contains(out, `"foo" a b planned registry a b planned`) {
			return fmt.Errorf("without --yes: %v: %s", err, out)
		}
		return nil
	})
	if out, err := rescue(); err == nil || !strings.Contains(out, "add --streaming") {
		t.Errorf("%v: %s", err, out)
	}
	if out, err := rescue("--streaming", "--yes"); err != nil || strings.Count(out, "rescued") != 2 {
		t.Fatalf("%v: %s", err, out)
	}
	p.publish("foo", "2")
	p.subscribe("foo").await(map[uint64]string{}, "1", "2")
}
