//go:build integration && unix

package commands

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	paho "github.com/eclipse/paho.mqtt.golang"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/sdk/conformance/dbserver"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testdb"
)

const drillStores = `jetstream { store_dir: state }
	deployments {}
	storage {
		default: %s
		files { driver: file, dir: files }
		lite { driver: sqlite, file: lite.db, seal { key: hidden-word } }
		db { driver: postgres, dsn: %q, prefix: before_ }
	}
`

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func jetStreamOf(t *testing.T, s *server.Server, options ...nats.Option) jetstream.JetStream {
	t.Helper()
	js, err := jetstream.New(natsgo.Connect(t, s.URL(""), append(options, nats.NoReconnect())...))
	must(t, err)
	return js
}

// workload publishes the numbers from 1 to several streams in turn. Each stream is in the store of its name.
type workload struct {
	streams []string
	acked   atomic.Uint64 // by all streams
	stop    func()
}

func startOrders(t *testing.T, js jetstream.JetStream, replicas map[string]int) *workload {
	o := &workload{streams: slices.Sorted(maps.Keys(replicas))}
	for _, name := range o.streams {
		poll.Until(t, func() error {
			_, err := js.CreateStream(t.Context(), jetstream.StreamConfig{
				Name: name, Replicas: replicas[name], Metadata: map[string]string{"trellis.store": name},
			})
			return err
		})
	}
	ctx, cancel := context.WithCancel(t.Context())
	var publisher sync.WaitGroup
	o.stop = func() {
		cancel()
		publisher.Wait()
	}
	t.Cleanup(o.stop)
	publisher.Go(func() {
		for ; ; o.acked.Add(1) {
			number := fmt.Sprint(o.acked.Load() + 1)
			for i := 0; i < len(o.streams); {
				if ctx.Err() != nil {
					return
				}
				if _, err := js.Publish(ctx, o.streams[i], []byte(number), jetstream.WithMsgID(number)); err == nil {
					i++
				}
			}
		}
	})
	poll.Until(t, func() error {
		if o.acked.Load() < 50 {
			return errors.New("too few orders")
		}
		return nil
	})
	return o
}

// expect reads the first messages of each stream, and returns the last sequences.
func (o *workload) expect(t *testing.T, js jetstream.JetStream, count uint64) (last []uint64) {
	t.Helper()
	for _, name := range o.streams {
		var stream jetstream.Stream
		next := uint64(1)
		poll.Until(t, func() (err error) {
			stream, err = js.Stream(t.Context(), name)
			for ; err == nil && next <= count; next++ {
				if m, err := stream.GetMsg(t.Context(), next); err != nil || string(m.Data) != fmt.Sprint(next) {
					return fmt.Errorf("message %d of %s: %v, %w", next, name, m, err)
				}
			}
			return err
		})
		last = append(last, stream.CachedInfo().State.LastSeq)
	}
	return last
}

func deployPass(t *testing.T, s *server.Server) {
	t.Helper()
	untilOutput(t, "pass", "plugin", "deploy", "pass", file(t, "pass.js", "export default function () {}"),
		"-c", s.Path("server.conf"), "--on", "publish", "--subjects", "none")
}

func untilOutput(t *testing.T, want string, args ...string) {
	t.Helper()
	poll.Until(t, func() error {
		if r := run(t, args...); r.code != succeeds || !strings.Contains(r.stdout, want) {
			return fmt.Errorf("%v: %v", args, r)
		}
		return nil
	})
}

// backUpAll runs the command in dir, and returns its file.
func backUpAll(t *testing.T, s *server.Server, dir string, want ...string) string {
	t.Helper()
	out := filepath.Join(t.TempDir(), "server.backup")
	args := []string{"store", "backup", "-c", s.Path("server.conf"), "--all", "--out", out}
	command{args: args, dir: dir}.run(t).expect(t, succeeds, want...)
	return out
}

// restoreAnew restores a backup into a new folder, and into tables with a new prefix.
func restoreAnew(t *testing.T, config, prefix, backup string) server.Options {
	t.Helper()
	o := server.Options{Dir: t.TempDir(), Config: strings.ReplaceAll(config, "before_", prefix)}
	h := storehouse{o.Dir}
	h.write(t, "server.conf", o.Config)
	h.store(t, "restore", "--from", backup).expect(t, succeeds, o.Dir)
	return o
}

func TestBusyServerIsRestoredFromOneBackup(t *testing.T) {
	t.Parallel()
	address := freeport.Addr(t)
	config := fmt.Sprintf(drillStores+"server_name: a, mqtt { listen: %q }",
		"files", testdb.Start(t, dbserver.Postgres).DSN, address)
	hasSession := func() bool {
		client := paho.NewClient(paho.NewClientOptions().AddBroker(address).SetClientID("c").SetCleanSession(false))
		token := client.Connect().(*paho.ConnectToken)
		token.Wait()
		must(t, token.Error())
		client.Subscribe("topic", 1, nil).Wait()
		client.Disconnect(1000)
		return token.SessionPresent()
	}
	s := server.Start(t, server.Options{Config: config})
	js := jetStreamOf(t, s)
	_, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "CACHE", Storage: jetstream.MemoryStorage})
	must(t, err)
	deployPass(t, s)
	hasSession()
	o := startOrders(t, js, map[string]int{"files": 1, "lite": 1, "db": 1})
	acked := o.acked.Load()
	online := backUpAll(t, s, t.TempDir(), `not in this backup: stream "$G/CACHE"`)
	s.Kill()
	o.stop()
	offline := backUpAll(t, s, s.Path(""), `not in this backup: store "memory"`)
	must(t, os.RemoveAll(s.Path("")))

	for i, backup := range []string{online, offline} {
		s := server.Start(t, restoreAnew(t, config, fmt.Sprintf("after%d_", i), backup))
		last := o.expect(t, jetStreamOf(t, s), acked)
		if last[0] < last[1] || last[1] < last[2] || last[0] > last[2]+1 {
			t.Errorf("the stores are not of one moment: %v", last)
		}
		untilOutput(t, "pass", "plugin", "status", "-c", s.Path("server.conf"))
		if !hasSession() {
			t.Error("the MQTT session is lost")
		}
		s.Stop()
		acked = o.acked.Load()
	}
}

func TestBusyClusterInOperatorModeIsRestoredFromItsBackups(t *testing.T) {
	t.Parallel()
	for _, defaultStore := range []string{"files", "db"} {
		t.Run("default store "+defaultStore, func(t *testing.T) {
			t.Parallel()
			drillCluster(t, fmt.Sprintf(drillStores, defaultStore, testdb.Start(t, dbserver.Postgres).DSN))
		})
	}
}

func drillCluster(t *testing.T, stores string) {
	operator := realm.New(t)
	shop := operator.Account("SHOP")
	shop.Claims.Limits.DiskStorage = -1
	routes := []string{freeport.Addr(t), freeport.Addr(t), freeport.Addr(t)}
	config := func(i int, preload ...*realm.Account) string {
		return stores + operator.Config("{ type: full, dir: jwt }", preload...) + fmt.Sprintf(
			`server_name: s%d, cluster { name: c, listen: %q, routes: ["nats://%s"] }`,
			i, routes[i], strings.Join(routes, `", "nats://`))
	}
	startAll := func(options func(int) server.Options) (all []*server.Server) {
		for _, o := range []server.Options{options(0), options(1), options(2)} {
			all = append(all, server.Start(t, o))
		}
		untilOutput(t, "", "doctor", "-c", all[0].Path("server.conf"))
		return all
	}
	all := startAll(func(i int) server.Options { return server.Options{Config: config(i, operator.System, shop)} })
	deployPass(t, all[0])
	o := startOrders(t, jetStreamOf(t, all[0], shop.User().Option()), map[string]int{"files": 3, "lite": 1, "db": 1})
	acked := o.acked.Load()
	var online, offline []string
	for _, s := range all {
		online = append(online, backUpAll(t, s, t.TempDir(), "the account resolver: 2 files"))
	}
	for _, s := range all {
		s.Kill()
	}
	o.stop()
	for _, s := range all {
		offline = append(offline, backUpAll(t, s, s.Path(""), `backed up store "db"`))
		must(t, os.RemoveAll(s.Path("")))
	}

	for n, backups := range [][]string{online, offline} {
		prefix := fmt.Sprintf("after%d_", n)
		all := startAll(func(i int) server.Options { return restoreAnew(t, config(i), prefix, backups[i]) })
		untilOutput(t, "pass", "plugin", "status", "-c", all[2].Path("server.conf"))
		o.expect(t, jetStreamOf(t, all[1], shop.User().Option()), acked)
		for _, s := range all {
			s.Kill()
		}
		acked = o.acked.Load()
	}
}
