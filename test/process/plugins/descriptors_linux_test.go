//go:build integration

package plugins

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/sdk/conformance/dbserver"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/shortdir"
	"github.com/trellismq/trellis/test/kit/testdb"
	"github.com/trellismq/trellis/test/kit/testsize"
)

const (
	openFiles   = 200
	crowdSize   = 260
	echoSubject = "echo"
)

// limited is a server with a limit of open files, and a client that has connected before all others.
type limited struct {
	*server.Server
	t      *testing.T
	config string
	nc     *nats.Conn
	js     jetstream.JetStream
}

func startLimited(t *testing.T, limit int, config string) *limited {
	dir := shortdir.New(t)
	config = fmt.Sprintf("server_name: limited, listen: %q\n%s\n", freeport.Addr(t), config)
	write(t, dir, "limited.conf", config)
	script := fmt.Sprintf(`ulimit -n %d && exec "$0" -c limited.conf`, limit)
	s := server.Start(t, server.Options{
		Program: "/bin/sh", Args: []string{"-c", script, server.Binary(t)}, Listen: "none", Dir: dir,
	})
	nc := natsgo.Connect(t, s.URL(""))
	_, err := nc.Subscribe(echoSubject, func(m *nats.Msg) { _ = m.Respond(nil) })
	must(t, cmp.Or(err, nc.Flush()))
	js, err := jetstream.New(nc, jetstream.WithDefaultTimeout(natsgo.Patience))
	must(t, err)
	return &limited{Server: s, t: t, config: config, nc: nc, js: js}
}

// fill returns when a crowd has taken all the descriptors that it can get.
func (s *limited) fill(e *entrance) (leave func()) {
	e.address = cmp.Or(e.address, s.Addr())
	leave = e.crowd(s.t, crowdSize)
	s.WaitFor("open files")
	return leave
}

// need is work for which a server opens descriptors. prepare, which may be nil, runs before the crowd arrives.
type need struct {
	config        string
	prepare, work func(*limited)
}

const smallFiles = "driver: file, dir: data, segment_size: 16KB, journal_size: 64KB"

var needs = map[string]func(*testing.T, *entrance) need{
	"file store":   func(*testing.T, *entrance) need { return storing(smallFiles, 1, 400, 1<<10) },
	"many streams": func(*testing.T, *entrance) need { return storing(smallFiles, 250, 3, 4<<10) },
	"many streams with open files": func(*testing.T, *entrance) need {
		n := storing(smallFiles, 250, 3, 4<<10)
		n.prepare = n.work
		return n
	},
	"large messages with rare syncs": func(*testing.T, *entrance) need {
		return storing("driver: file, dir: data, segment_size: 256KB, sync: interval, sync_interval: 1h", 100, 1, 16<<10)
	},
	"SQLite": func(*testing.T, *entrance) need { return storing("driver: sqlite, file: data.db", 8, 50, 1<<10) },
	"PostgreSQL": func(t *testing.T, _ *entrance) need {
		db := testdb.Start(t, dbserver.Postgres, "shared_buffers=16MB")
		n := storing(fmt.Sprintf("driver: postgres, dsn: %q", db.DSN), 8, 50, 1<<10)
		store := n.work
		n.work = func(s *limited) {
			must(t, db.Execute(t.Context(),
				"SELECT pg_terminate_backend(pid, 30000) FROM pg_stat_activity WHERE application_name = 'trellis'"))
			poll.Until(t, func() error {
				_, err := s.js.CreateOrUpdateStream(t.Context(), jetstream.StreamConfig{Name: "AGAIN"})
				return err
			})
			store(s)
		}
		return n
	},
	"incoming routes": func(t *testing.T, _ *entrance) need { return rerouting(t, false) },
	"outgoing routes": func(t *testing.T, _ *entrance) need { return rerouting(t, true) },
	"plugin process": func(t *testing.T, _ *entrance) need {
		const config = `transforms: [{ name: tenant, process: %q, args: [tenant], config: { tenant: acme }
			on: publish, subjects: "orders.>", emit: "ACME.>" }]`
		return need{config: fmt.Sprintf(config, program(t)), work: func(s *limited) {
			sub, err := s.nc.SubscribeSync("ACME.>")
			must(t, err)
			plugin := children(t, s.Server)[0]
			must(t, syscall.Kill(plugin, syscall.SIGKILL))
			awaitEnd(t, plugin)
			poll.Until(t, func() error {
				must(t, s.nc.Publish("orders.new", nil))
				_, err := sub.NextMsg(100 * time.Millisecond)
				return err
			})
		}}
	},
	"reload": func(*testing.T, *entrance) need {
		return need{work: func(s *limited) {
			s.Write("more.conf", "max_payload: 4096")
			s.Write("limited.conf", s.config+"include more.conf\n")
			s.Signal(syscall.SIGHUP)
			if line := s.WaitFor(" server configuration"); !strings.HasPrefix(line.Text, "Reloaded") {
				s.t.Error(line.Text)
			}
		}}
	},
	"health check": func(t *testing.T, e *entrance) need {
		n, address := need{}, e.address
		if !strings.HasPrefix(e.config, "http:") {
			address = freeport.Addr(t)
			n.config = fmt.Sprintf("http: %q", address)
		}
		n.work = func(*limited) {
			poll.Until(t, func() error { return tryHTTP("/healthz", http.StatusOK)(address) })
		}
		return n
	},
}

// storing writes messages to new streams, and reads them back.
func storing(store string, streams, messages, size int) need {
	config := fmt.Sprintf("jetstream { store_dir: state }\nstorage { main { %s } }", store)
	return need{config: config, work: func(s *limited) { s.store(streams, messages, size) }}
}

func (s *limited) store(streams, messages, size int) {
	t, payload := s.t, bytes.Repeat([]byte("x"), size)
	var all []jetstream.Stream
	for i := range streams {
		stream, err := s.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: fmt.Sprint("S", i)})
		must(t, err)
		all = append(all, stream)
	}
	var pending []jetstream.PubAckFuture
	for i := range streams * messages {
		ack, err := s.js.PublishAsync(fmt.Sprint("S", i%streams), payload)
		must(t, err)
		pending = append(pending, ack)
	}
	for _, ack := range pending {
		select {
		case <-ack.Ok():
		case err := <-ack.Err():
			t.Fatal(err)
		case <-time.After(natsgo.Patience):
			t.Fatal("a publish has no acknowledgement")
		}
	}
	for _, stream := range all {
		for _, seq := range []int{1, messages} {
			m, err := stream.GetMsg(t.Context(), uint64(seq))
			must(t, err)
			if !slices.Equal(m.Data, payload) {
				t.Fatalf("message %d of %s has changed", seq, m.Subject)
			}
		}
	}
}

// rerouting restarts the other server of a cluster. Only one of the two lists the other.
func rerouting(t *testing.T, limitedDials bool) need {
	own, other := freeport.Addr(t), freeport.Addr(t)
	cluster := func(listen, route string, dials bool) string {
		if !dials {
			return fmt.Sprintf("cluster { name: c, listen: %q }", listen)
		}
		return fmt.Sprintf(`cluster { name: c, listen: %q, routes: ["nats://%s"] }`, listen, route)
	}
	join := func() *server.Server {
		peer := server.Start(t, server.Options{Config: cluster(other, own, !limitedDials)})
		nc := natsgo.Connect(t, peer.URL(""), nats.NoReconnect())
		poll.Until(t, func() error {
			_, err := nc.Request(echoSubject, nil, time.Second)
			return err
		})
		return peer
	}
	var peer *server.Server
	return need{
		config:  cluster(own, other, limitedDials),
		prepare: func(*limited) { peer = join() },
		work: func(s *limited) {
			peer.Kill()
			s.WaitFor("Router connection closed")
			time.Sleep(time.Second) // in which the crowd takes the descriptors of the routes
			join()
		},
	}
}

// The default size has each listener and each need at least once, and the full size every pair.
func TestServerWorksWhileConnectionsTakeAllDescriptors(t *testing.T) {
	t.Parallel()
	listeners, works := slices.Sorted(maps.Keys(entrances)), slices.Sorted(maps.Keys(needs))
	for i, listener := range listeners {
		for j, work := range works {
			if i%len(works) != j%len(listeners) && !testsize.Full() {
				continue
			}
			t.Run(listener+"/"+work, func(t *testing.T) {
				t.Parallel()
				e := entrances[listener](t)
				n := needs[work](t, &e)
				s := startLimited(t, openFiles, e.configWith(n.config))
				if n.prepare != nil {
					n.prepare(s)
				}
				s.fill(&e)
				n.work(s)
				if strings.Contains(s.Stderr(), "too many open files") {
					t.Errorf("descriptors have run out:\n%s", s.Stderr())
				}
			})
		}
	}
}

func TestNewestConnectionsAreRefusedWithAnErrorUntilOthersLeave(t *testing.T) {
	t.Parallel()
	for name, open := range entrances {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := open(t)
			if e.slowRefusal { // the server keeps only the last few refused connections open
				e.turns = time.Tick(time.Second)
			}
			s := startLimited(t, openFiles, e.configWith(""))
			leave := s.fill(&e)
			line := s.WaitFor("open files")
			if !strings.Contains(line.Text, "limit of 200 open files") || !strings.Contains(line.Text, "ulimit -n") {
				t.Fatalf("the log names no cause or no remedy: %s", line.Text)
			}
			poll.Until(t, func() error {
				err := e.try(e.address)
				switch {
				case e.refusal == "":
					return err
				case !strings.Contains(fmt.Sprint(err), e.refusal):
					return fmt.Errorf("the attempt has ended with %v", err)
				}
				return nil
			})
			leave()
			poll.Until(t, func() error { return e.try(e.address) })
		})
	}
}

func TestDoctorFailsWhileTheReserveRefusesClients(t *testing.T) {
	t.Parallel()
	s := startLimited(t, openFiles, "")
	awaitDoctor := func(succeeds bool, text string) {
		poll.Until(t, func() error {
			out, err := server.Command(t, server.Binary(t), "doctor", "-c", s.Path("limited.conf")).CombinedOutput()
			if (err == nil) != succeeds || !strings.Contains(string(out), text) {
				return fmt.Errorf("doctor ends with %v:\n%s", err, out)
			}
			return nil
		})
	}
	var clients []*nats.Conn
	for range openFiles {
		if nc, err := nats.Connect(s.URL(""), nats.NoReconnect()); err == nil {
			defer nc.Close()
			clients = append(clients, nc)
		}
	}
	awaitDoctor(false, "LimitNOFILE")
	for _, nc := range clients {
		nc.Close()
	}
	awaitDoctor(true, "All is well")
}

func TestConnectionsGetNearlyAllOfAUsualLimit(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		config string
		lost   int // of the descriptors that are free after the start
	}{"no store": {"", 30}, "file store": {"jetstream { store_dir: state }", 55}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const limit = 1024
			s := startLimited(t, limit, test.config)
			used, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", s.PID()))
			must(t, err)
			for range limit - len(used) - test.lost {
				natsgo.Connect(t, s.URL(""), nats.NoReconnect())
			}
		})
	}
}

func TestIdleFilesOfAStoreLeaveRoomForClients(t *testing.T) {
	t.Parallel()
	n := needs["many streams"](t, nil)
	s := startLimited(t, openFiles, n.config)
	n.work(s)
	for range openFiles / 5 {
		natsgo.Connect(t, s.URL(""), nats.NoReconnect())
	}
}
