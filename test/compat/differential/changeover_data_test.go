package differential

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// This file fills a server for the changeover tests, and lists all that it holds.

const changeoverAccounts = `
system_account: SYS
accounts {
  SYS { users: [{user: sys, password: p}] }
  SHOP { jetstream: enabled, users: [{user: shop, password: p}] }
  BANK { jetstream: enabled, users: [{user: bank, password: p}] }
}`

// decades is longer than any fixture is kept.
const decades = 50 * 365 * 24 * time.Hour

// tenant is a connection to one account.
type tenant struct {
	*testing.T
	nc *nats.Conn
}

func tenantOf(t *testing.T, s *server.Server, user string) tenant {
	t.Helper()
	return tenant{t, natsgo.Connect(t, s.URL(user+":p"), nats.NoReconnect())}
}

func (a tenant) must(err error) {
	a.Helper()
	if err != nil {
		a.Fatal(err)
	}
}

// try returns the decoded response to a request, which may be an error.
func (a tenant) try(subject, body string, header ...string) any {
	a.Helper()
	m := &nats.Msg{Subject: subject, Data: []byte(body), Header: nats.Header{}}
	for i := 0; i < len(header); i += 2 {
		m.Header.Add(header[i], header[i+1])
	}
	response, err := a.nc.RequestMsg(m, server.Patience)
	if err != nil {
		a.Fatalf("%s: %v", subject, err)
	}
	return convert[any](json.RawMessage(response.Data))
}

func (a tenant) send(subject, body string, header ...string) any {
	a.Helper()
	response := a.try(subject, body, header...)
	if _, failed := response.(object)["error"]; failed {
		a.Fatalf("%s: %s", subject, encode(response))
	}
	return response
}

func (a tenant) api(subject, format string, args ...any) any {
	a.Helper()
	return a.send(apiPrefix+subject, fmt.Sprintf(format, args...))
}

// stream creates a stream on the subjects NAME.>, in lower case, unless it is a copy.
func (a tenant) stream(name, settings string) {
	a.Helper()
	if !strings.Contains(settings, `"mirror"`) && !strings.Contains(settings, `"sources"`) {
		settings += fmt.Sprintf(`,"subjects":["%s.>"]`, strings.ToLower(name))
	}
	a.api("STREAM.CREATE."+name, `{"name":%q%s}`, name, settings)
}

func (a tenant) consumer(stream, name, settings string) {
	a.Helper()
	if !strings.Contains(settings, "ack_policy") {
		settings += fmt.Sprintf(`,"ack_policy":"explicit","ack_wait":%d`, decades)
	}
	a.api("CONSUMER.CREATE."+stream+"."+name,
		`{"stream_name":%q,"config":{"durable_name":%q%s}}`, stream, name, settings)
}

// publish sends n messages to three subjects below a prefix, every second one with headers.
func (a tenant) publish(prefix string, n int) {
	a.Helper()
	for i := range n {
		var header []string
		if i%2 == 0 {
			header = []string{"Nats-Msg-Id", fmt.Sprint(prefix, i), "Tag", "one", "Tag", "twö"}
		}
		a.send(fmt.Sprintf("%s.%c", prefix, 'a'+i%3), fmt.Sprintf("%s %d \x00\xff", prefix, i), header...)
	}
}

// fetch takes one message for each reply, and sends that unless it is empty.
func (a tenant) fetch(stream, consumer string, replies ...string) {
	a.Helper()
	for _, reply := range replies {
		m, err := a.nc.Request(apiPrefix+"CONSUMER.MSG.NEXT."+stream+"."+consumer, []byte("1"), server.Patience)
		if a.must(err); reply != "" {
			_, err = a.nc.Request(m.Reply, []byte(reply), server.Patience)
			a.must(err)
		}
	}
}

func (a tenant) awaitLast(stream string, last uint64) {
	a.Helper()
	eventually(a.T, func() error {
		if got := number(a.api("STREAM.INFO."+stream, ""), "state", "last_seq"); got != last {
			return fmt.Errorf("stream %s ends at %d, want %d", stream, got, last)
		}
		return nil
	})
}

const ack, nak, leave = "+ACK", "-NAK", ""

// fillServer stores a little of everything that version 2.minor of nats-server can.
func fillServer(t *testing.T, s *server.Server, minor int) {
	shop, bank := tenantOf(t, s, "shop"), tenantOf(t, s, "bank")
	shop.fillOrders(minor)
	shop.fillRemovals()
	shop.fillBlocks()
	shop.fillCopies(minor)
	bank.stream("ORDERS", "")
	bank.publish("orders", 4)
	bank.fillBuckets()
	if minor >= 12 {
		bank.fillTimers()
	}
}

func (a tenant) fillOrders(minor int) {
	a.stream("ORDERS", fmt.Sprintf(`,"duplicate_window":%d,"metadata":{"owner":"shop"}`, decades))
	a.publish("orders", 30)
	a.send("orders.empty", "")
	for _, body := range []string{`{"seq":1,"no_erase":true}`, `{"seq":20,"no_erase":true}`, `{"seq":22}`} {
		a.api("STREAM.MSG.DELETE.ORDERS", "%s", body)
	}
	a.consumer("ORDERS", "busy", "")
	a.fetch("ORDERS", "busy", ack, ack, leave, ack, nak, nak, leave, leave, ack)
	a.consumer("ORDERS", "limited", `,"max_deliver":2`)
	a.fetch("ORDERS", "limited", ack, nak, leave)
	a.consumer("ORDERS", "filtered", `,"filter_subjects":["orders.b","orders.c"]`)
	a.fetch("ORDERS", "filtered", ack, leave, ack)
	a.consumer("ORDERS", "unacked", `,"ack_policy":"none"`)
	a.fetch("ORDERS", "unacked", leave, leave)
	a.consumer("ORDERS", "all", fmt.Sprintf(`,"ack_policy":"all","ack_wait":%d`, decades))
	a.fetch("ORDERS", "all", leave, leave, ack, leave)
	a.consumer("ORDERS", "new", `,"deliver_policy":"new"`)
	a.consumer("ORDERS", "push", `,"deliver_subject":"pushed"`)
	a.api("CONSUMER.CREATE.ORDERS.ephemeral",
		`{"stream_name":"ORDERS","config":{"name":"ephemeral","ack_policy":"none","inactive_threshold":%d}}`, decades)
	if minor >= 12 {
		a.consumer("ORDERS", "paused", "")
		a.api("CONSUMER.PAUSE.ORDERS.paused", `{"pause_until":"2080-01-01T00:00:00Z"}`)
	}
	a.send("orders.a", "after the consumers")
}

func (a tenant) fillRemovals() {
	a.stream("EMPTY", "")
	a.stream("OFFSET", `,"first_seq":1000`)
	for name, purge := range map[string]string{
		"PURGED": "", "HEAD": `{"seq":6}`, "KEPT": `{"keep":2}`, "SUBJECT": `{"filter":"subject.b"}`,
	} {
		a.stream(name, "")
		a.publish(strings.ToLower(name), 9)
		a.api("STREAM.PURGE."+name, "%s", purge)
	}
	a.stream("TAIL", "")
	a.publish("tail", 5)
	a.api("STREAM.MSG.DELETE.TAIL", `{"seq":5}`)
	a.stream("LIMITED", `,"max_msgs":4`)
	a.publish("limited", 10)
	a.stream("SEALED", "")
	a.publish("sealed", 3)
	a.api("STREAM.UPDATE.SEALED", `{"name":"SEALED","subjects":["sealed.>"],"sealed":true}`)
	a.stream("WORK", `,"retention":"workqueue"`)
	a.publish("work", 9)
	a.consumer("WORK", "worker", `,"filter_subjects":["work.a","work.b"]`)
	a.fetch("WORK", "worker", ack, leave, ack)
	a.stream("BACKLOG", `,"retention":"workqueue"`)
	a.publish("backlog", 3)
	a.stream("INTEREST", `,"retention":"interest"`)
	a.publish("interest.unwanted", 2)
	a.consumer("INTEREST", "fast", "")
	a.consumer("INTEREST", "slow", "")
	a.publish("interest", 6)
	a.fetch("INTEREST", "fast", ack, ack, ack, ack)
	a.fetch("INTEREST", "slow", ack, leave)
	a.stream("UNWANTED", `,"retention":"interest"`)
	a.publish("unwanted", 3)
}

// fillBlocks fills several blocks, which are small if max_bytes is, and deletes in the old ones.
func (a tenant) fillBlocks() {
	for name, compression := range map[string]string{"PLAIN": "none", "PACKED": "s2"} {
		a.stream(name, fmt.Sprintf(`,"max_bytes":120000,"compression":%q`, compression))
		for i := range 130 {
			a.send(fmt.Sprintf("%s.%d", strings.ToLower(name), i%7), strings.Repeat(fmt.Sprintf("%4d ", i), 200))
		}
		a.api("STREAM.MSG.DELETE."+name, `{"seq":40,"no_erase":true}`)
		a.api("STREAM.MSG.DELETE."+name, `{"seq":70}`)
	}
}

func (a tenant) fillCopies(minor int) {
	a.stream("UP", "")
	a.publish("up", 9)
	a.stream("MIRROR", `,"mirror":{"name":"UP"}`)
	a.stream("SOURCED", `,"sources":[{"name":"UP","filter_subject":"up.a"},{"name":"UP","filter_subject":"up.b"}]`)
	a.awaitLast("MIRROR", 9)
	a.awaitLast("SOURCED", 6)
	if minor >= 15 { // it remembers a source's position without a message, and takes from a work queue by a durable
		a.stream("DRAINED", `,"sources":[{"name":"UP"}]`)
		a.awaitLast("DRAINED", 9)
		a.api("STREAM.MSG.DELETE.DRAINED", `{"seq":9,"no_erase":true}`)
		a.stream("QUEUE", `,"retention":"workqueue"`)
		a.stream("DEQUEUED", `,"sources":[{"name":"QUEUE"}]`)
		a.publish("queue", 2)
		a.awaitLast("DEQUEUED", 2)
		a.await("STREAM.INFO.QUEUE", "", func(info any) bool { return number(info, "state", "messages") == 0 })
	}
}

func (a tenant) fillBuckets() {
	js, err := a.nc.JetStream(nats.MaxWait(server.Patience))
	a.must(err)
	kv, err := js.CreateKeyValue(&nats.KeyValueConfig{Bucket: "prefs", History: 2})
	a.must(err)
	for i := range 20 {
		_, err := kv.PutString(fmt.Sprint("key", i%5), fmt.Sprint("value", i))
		a.must(err)
	}
	a.must(kv.Delete("key1"))
	a.must(kv.Purge("key2"))
	objects, err := js.CreateObjectStore(&nats.ObjectStoreConfig{Bucket: "files"})
	a.must(err)
	for _, name := range []string{"kept", "deleted", "kept"} {
		meta := &nats.ObjectMeta{Name: name, Opts: &nats.ObjectMetaOptions{ChunkSize: 1000}}
		_, err := objects.Put(meta, bytes.NewReader(randomBytes(2500)))
		a.must(err)
	}
	a.must(objects.Delete("deleted"))
}

func (a tenant) fillTimers() {
	a.stream("TTL", `,"allow_msg_ttl":true`)
	a.send("ttl.a", "late", "Nats-TTL", decades.String())
	a.send("ttl.b", "never", "Nats-TTL", "never")
	a.stream("COUNTER", `,"allow_msg_counter":true`)
	a.send("counter.a", "", "Nats-Incr", "+40")
	a.send("counter.a", "", "Nats-Incr", "+2")
	a.stream("LATER", `,"allow_msg_schedules":true`)
	a.send("later.plan", "x", "Nats-Schedule", "@at 2080-01-01T00:00:00Z", "Nats-Schedule-Target", "later.due")
	a.stream("ATOMIC", `,"allow_atomic":true`)
	a.send("atomic.a", "x", "Nats-Batch-Id", "b", "Nats-Batch-Sequence", "1", "Nats-Batch-Commit", "1")
}

func randomBytes(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b) // it never fails
	return b
}

// inventory describes what a server holds, one fact per key.
type inventory map[string]string

func takeInventory(t *testing.T, s *server.Server) inventory {
	t.Helper()
	all := make(inventory)
	for _, user := range []string{"shop", "bank"} {
		a := tenantOf(t, s, user)
		for _, stream := range list(a.api("STREAM.NAMES", ""), "streams") {
			all.addStream(a, user+" "+stream.(string), stream.(string))
		}
		all.addBuckets(a, user)
	}
	return all
}

func (all inventory) add(key string, from any, paths ...string) {
	for _, path := range paths {
		all[key+" "+path] = encode(field(from, strings.Split(path, ".")...))
	}
}

func (all inventory) addConfig(key string, info any) {
	for name, value := range field(info, "config").(object) {
		if name != "metadata" {
			all[key+" config."+name] = encode(value)
		}
	}
	all.add(key, info, "config.metadata.owner", "created")
}

func (all inventory) addStream(a tenant, key, name string) {
	info := a.api("STREAM.INFO."+name, "")
	all.addConfig(key, info)
	all.add(key, info, "state.messages", "state.bytes", "state.first_seq", "state.last_seq", "state.num_subjects")
	if number(info, "state", "messages") > 0 {
		all.add(key, info, "state.first_ts")
	}
	all.add(key, info, "state.last_ts")
	for seq := uint64(1); ; seq++ {
		response := a.try(apiPrefix+"STREAM.MSG.GET."+name, fmt.Sprintf(`{"seq":%d,"next_by_subj":">"}`, seq))
		if seq = number(response, "message", "seq"); seq == 0 {
			break
		}
		m := field(response, "message").(object)
		all[fmt.Sprint(key, " message ", seq)] = fmt.Sprintf("%v %v %.8x", m["subject"], m["time"],
			sha256.Sum256([]byte(encode(m))))
	}
	for _, c := range list(a.api("CONSUMER.LIST."+name, ""), "consumers") {
		key := fmt.Sprint(key, " consumer ", field(c, "name"))
		if strings.Contains(key, "JS_SRC_") { // its source is about to reconnect
			all[key] = "exists"
			continue
		}
		all.addConfig(key, c)
		all.add(key, c, "delivered.consumer_seq", "delivered.stream_seq", "ack_floor.consumer_seq",
			"ack_floor.stream_seq", "num_ack_pending", "num_redelivered", "num_pending", "paused")
	}
}

// addBuckets reads the keys and objects as a client does.
func (all inventory) addBuckets(a tenant, user string) {
	js, err := a.nc.JetStream(nats.MaxWait(server.Patience))
	a.must(err)
	if kv, err := js.KeyValue("prefs"); err == nil {
		for i := range 5 {
			entry, err := kv.Get(fmt.Sprint("key", i))
			if all[fmt.Sprint(user, " key", i)] = fmt.Sprint(err); err == nil {
				all[fmt.Sprint(user, " key", i)] = fmt.Sprintf("%s at %d", entry.Value(), entry.Revision())
			}
		}
	}
	if objects, err := js.ObjectStore("files"); err == nil {
		for _, name := range []string{"kept", "deleted"} {
			content, err := objects.GetBytes(name)
			all[user+" object "+name] = fmt.Sprintf("%.8x %v", sha256.Sum256(content), err)
		}
	}
}

// require fails unless got has the same facts. It may have more settings, which an older nats-server does not know, and
// the time of an erased last message, which nats-server forgets in a crash.
func (all inventory) require(t *testing.T, got inventory) {
	t.Helper()
	keys := maps.Clone(all)
	maps.Copy(keys, got)
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		want, known := all[key]
		forgotten := key == "shop TAIL state.last_ts" && want == `"0001-01-01T00:00:00Z"`
		if forgotten || !known && strings.Contains(key, " config.") {
			continue
		}
		if want != got[key] {
			t.Errorf("%s: got %s, want %s", key, got[key], want)
		}
	}
	if t.Failed() {
		t.FailNow()
	}
}

// continueWork uses a filled server, and returns the results that depend on state which an inventory cannot show.
func continueWork(t *testing.T, s *server.Server, minor int) inventory {
	shop, bank, results := tenantOf(t, s, "shop"), tenantOf(t, s, "bank"), make(inventory)
	results.add("duplicate", shop.send("orders.a", "", "Nats-Msg-Id", "orders4"), "seq", "duplicate")
	for _, name := range []string{"empty", "offset", "purged", "tail", "unwanted"} {
		results.add("next in "+name, shop.send(name+".a", ""), "seq")
	}
	for _, consumer := range []string{"busy", "limited", "filtered", "unacked", "all", "new"} {
		m, err := shop.nc.Request(apiPrefix+"CONSUMER.MSG.NEXT.ORDERS."+consumer, []byte("1"), server.Patience)
		shop.must(err)
		meta, err := (&nats.Msg{Reply: m.Reply, Sub: new(nats.Subscription)}).Metadata()
		shop.must(err)
		results["next of "+consumer] = fmt.Sprint(meta.Sequence, meta.NumDelivered, meta.NumPending)
	}
	shop.send("up.a", "once")
	copies := map[string]uint64{"MIRROR": 10, "SOURCED": 7}
	if minor >= 15 {
		shop.send("queue.a", "once")
		copies["DRAINED"], copies["DEQUEUED"] = 10, 3
	}
	for name, last := range copies { // a copy that began anew would have other messages before this one
		eventually(t, func() error {
			m := shop.try(apiPrefix+"STREAM.MSG.GET."+name, fmt.Sprintf(`{"seq":%d}`, last))
			if field(m, "message", "data") != "b25jZQ==" {
				return fmt.Errorf("message %d of %s is %s", last, name, encode(m))
			}
			return nil
		})
	}
	if minor >= 12 {
		results.add("counter", bank.send("counter.a", "", "Nats-Incr", "+1"), "val")
	}
	return results
}

// hashFiles returns the checksum of every file below a folder.
func hashFiles(t *testing.T, dir string) inventory {
	t.Helper()
	all := make(inventory)
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		var content []byte
		if err == nil && !entry.IsDir() {
			content, err = os.ReadFile(path)
		}
		all[path] = fmt.Sprintf("%x", sha256.Sum256(content))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}
