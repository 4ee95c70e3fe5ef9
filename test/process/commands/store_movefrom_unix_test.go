//go:build integration && unix

package commands

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	paho "github.com/eclipse/paho.mqtt.golang"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/plugins/monitor"
	"github.com/trellismq/trellis/sdk/conformance/dbserver"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testdb"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/web"
)

const liteFromMain = "lite { driver: sqlite, file: lite.db, move_from: main }, "

func (s *swap) applyByReload(config string) {
	s.t.Helper()
	if line := s.Reload(config); !strings.HasPrefix(line.Text, "Reloaded") {
		s.t.Fatal(line.Text)
	}
}

func (s *swap) trellis(args ...string) result {
	s.t.Helper()
	return command{args: append(args, "-c", "server.conf"), dir: s.dir}.run(s.t)
}

func TestEditsAndSIGHUPTakeAllDataThroughAChainOfStores(t *testing.T) {
	t.Parallel()
	chain := []string{
		"driver: memory", "driver: file, dir: main", "driver: sqlite, file: lite.db",
		fmt.Sprintf("process: %q, args: [plugin, serve, storage/file], config { dir: plugin }", server.Binary(t)),
	}
	t.Run("local", func(t *testing.T) { moveThrough(t, chain) })
	t.Run("with PostgreSQL", func(t *testing.T) {
		testsize.ExtendedOnly(t)
		postgres := fmt.Sprintf("driver: postgres, dsn: %q", testdb.Start(t, dbserver.Postgres).DSN)
		moveThrough(t, slices.Insert(chain, 3, postgres))
	})
}

func moveThrough(t *testing.T, chain []string) {
	address := freeport.Addr(t)
	config := func(stores string) string {
		return fmt.Sprintf("%sserver_name: a\nmqtt { listen: %q }\nstorage { %s }\n", plainJetStream, address, stores)
	}
	current := "s0 { " + chain[0] + " }"
	s := newSwap(t, config(current))
	await := func(token paho.Token) {
		t.Helper()
		natsgo.Await(t, "a response", token.Done())
		s.check(token.Error())
	}
	received := make(chan string, 2*len(chain))
	connect := func(id string) paho.Client {
		client := paho.NewClient(paho.NewClientOptions().AddBroker("tcp://" + address).
			SetClientID(id).SetCleanSession(false).SetAutoReconnect(false).
			SetDefaultPublishHandler(func(_ paho.Client, m paho.Message) { received <- string(m.Payload()) }))
		await(client.Connect())
		return client
	}
	subscriber, publisher := connect("subscriber"), connect("publisher")
	await(subscriber.Subscribe("steps", 1, nil))
	subscriber.Disconnect(uint(server.Patience.Milliseconds()))
	bucket, err := s.js.CreateKeyValue(t.Context(), jetstream.KeyValueConfig{Bucket: "B"})
	s.check(err)
	write := func(step int) {
		await(publisher.Publish("steps", 1, false, fmt.Sprint(step)))
		_, err := bucket.PutString(t.Context(), fmt.Sprint(step), chain[step])
		s.check(err)
		_, err = s.js.Publish(t.Context(), "OLD", nil)
		s.check(err)
	}

	write(0)
	for step := 1; step < len(chain); step++ {
		next := fmt.Sprintf("s%d { %s, move_from: s%d }", step, chain[step], step-1)
		s.applyByReload(config(current + ", " + next))
		write(step)
		s.WaitFor(fmt.Sprintf(`Store "s%d" has moved to store "s%d", and can be removed`, step-1, step))
		s.applyByReload(config(next))
		current = next
	}

	s.Stop()
	s.start(config(current))
	defer connect("subscriber").Disconnect(0)
	bucket, err = s.js.KeyValue(t.Context(), "B")
	s.check(err)
	for step := range chain {
		entry, err := bucket.Get(t.Context(), fmt.Sprint(step))
		s.check(err)
		message := natsgo.Await(t, "a message of the session", received)
		if string(entry.Value()) != chain[step] || message != fmt.Sprint(step) {
			t.Errorf("step %d: value %q, MQTT message %q", step, entry.Value(), message)
		}
	}
	consumer, err := s.js.Consumer(t.Context(), "OLD", "worker")
	s.check(err)
	pending := consumer.CachedInfo().NumPending
	m, err := consumer.Next()
	s.check(err)
	if string(m.Data()) != "confidential 2" || int(pending) != swapMessages-1+len(chain) {
		t.Errorf("the consumer has %d messages, the first is %q", pending, m.Data())
	}
}

func TestMoveFromResumesAfterAKill(t *testing.T) {
	t.Parallel()
	s := newSwap(t, withStores(mainStore))
	names := []string{"OLD"}
	for i := range 20 {
		names = append(names, fmt.Sprint("S", i))
		s.create(names[i+1])
	}
	s.applyByReload(withStores(mainStore + liteFromMain))
	s.WaitFor("Stream was moved")
	s.Kill()
	s.start(withStores(mainStore + liteFromMain))
	s.WaitFor("can be removed")
	s.applyByReload(withStores(liteFromMain))
	s.expect(names...)
}

func TestMoveFromSaysWhatItLacksAndWhenItIsDone(t *testing.T) {
	t.Parallel()
	const done = `has moved to store "lite", and can be removed`
	s := newSwap(t, withStores(mainStore), "-m", "-1")
	s.Stop()
	s.start(withStores(liteFromMain))
	s.WaitForAt("WRN", "put its block back")
	s.trellis("doctor").expect(t, fails, "cannot move")

	s.applyByReload(withStores(mainStore + liteFromMain))
	s.WaitFor(done)
	s.trellis("config", "reload").expect(t, succeeds, done)
	s.trellis("doctor").expect(t, succeeds, done)
	var storez struct{ Stores []monitor.Store }
	web.Of(s.Server, t).Read("/storez", &storez)
	if main := storez.Stores[1]; !strings.Contains(main.Move, done) {
		t.Errorf("/storez has %+v", main)
	}

	s.applyByReload(withStores(liteFromMain))
	s.trellis("doctor").expect(t, succeeds)
	s.trellis("-t").expect(t, succeeds)
	s.expect("OLD")
}

func TestTestModeRefusesOnlyATargetThatIsKnownToBeVolatile(t *testing.T) {
	t.Parallel()
	plugin := fmt.Sprintf("own { process: %q, move_from: default }", server.Binary(t))
	s := &swap{dir: t.TempDir(), t: t}
	s.write(t, "server.conf", withStores("ram { driver: memory, move_from: default }"))
	s.trellis("-t").expect(t, fails, "is volatile")
	s.write(t, "server.conf", withStores(plugin))
	s.trellis("-t").expect(t, succeeds)
}

func TestMoveFromStartsAndResumesWithoutAStoreDir(t *testing.T) {
	t.Parallel()
	const moving = "jetstream {}\nstorage { lite { driver: sqlite, file: lite.db, move_from: default } }"
	s := newSwap(t, "jetstream {}")
	names := []string{"OLD"}
	for i := range 10 {
		names = append(names, fmt.Sprint("S", i))
		s.create(names[i+1])
	}
	neighbour := server.Start(t, server.Options{Config: moving, Env: []string{"TMPDIR=" + s.dir}})
	neighbour.WaitForAt("WRN", "so nothing moves from it")
	s.Stop()
	neighbour.Reload(moving)
	run(t, "doctor", "-c", neighbour.Path("server.conf")).expect(t, succeeds, "has nothing on this server")

	s.start(moving)
	s.WaitFor("Stream was moved")
	s.Kill()
	s.start(moving)
	s.WaitFor("has moved to store")
	s.Stop()
	s.start("jetstream {}\n" + liteBlock)
	s.expect(names...)
}

func TestAdviceForARemovedStorageBlockWorksAsPrinted(t *testing.T) {
	t.Parallel()
	s := newSwap(t, plainJetStream+liteBlock)
	parts := strings.Split(s.Reload(plainJetStream).Text, "`")
	if len(parts) != 5 {
		t.Fatalf("want entries and a command, got %q", parts)
	}
	s.applyByReload(plainJetStream + "storage { " + parts[1] + " }")
	shell := exec.Command("sh", "-c", `"$0"`+strings.TrimPrefix(parts[3], "trellis"), server.Binary(t))
	if out, err := shell.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", parts[3], err, out)
	}
	s.applyByReload(plainJetStream)
	s.expect("OLD")
}

func TestSecondStoreInTheSameTablesIsRefused(t *testing.T) {
	t.Parallel()
	const refusal = `store "b" has the same tables as store "a"`
	both := func(dsn, second string) string {
		return fmt.Sprintf("%sstorage { a { driver: postgres, dsn: %q }, b { driver: postgres, move_from: a, %s } }",
			plainJetStream, dsn, second)
	}
	run(t, "-t", "-c", file(t, "a.conf", both("dbname=x", `dsn: "dbname=x"`))).expect(t, fails, refusal)
	run(t, "-t", "-c", file(t, "a.conf", both("dbname=x", `dsn: "dbname=y"`))).expect(t, succeeds)

	t.Run("by another connection string", func(t *testing.T) {
		testsize.ExtendedOnly(t)
		dsn := testdb.Start(t, dbserver.Postgres).DSN
		s := newSwap(t, fmt.Sprintf("%sstorage { a { driver: postgres, dsn: %q } }", plainJetStream, dsn))
		s.Write("dsn.txt", dsn)
		s.Write("server.conf", both(dsn, "dsn_file: dsn.txt"))
		s.trellis("config", "reload").expect(t, fails, refusal)
		s.expect("OLD")
		s.applyByReload(both(dsn, "dsn_file: dsn.txt, prefix: b_"))
		s.WaitFor("can be removed")
		s.expect("OLD")
	})
}

func TestDoctorFindsAVolatileStoreInThePlaceOfAPersistentOne(t *testing.T) {
	t.Parallel()
	const volatile = plainJetStream + "storage { lite { driver: memory } }"
	s := newSwap(t, volatile)
	s.Kill()
	s.trellis("doctor").expect(t, succeeds)

	s = newSwap(t, plainJetStream+liteBlock)
	s.Stop()
	s.Write("server.conf", volatile)
	s.trellis("doctor").expect(t, fails, "is volatile now", "OLD")
}
