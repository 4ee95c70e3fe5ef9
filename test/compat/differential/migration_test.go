package differential

import (
	"bytes"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/system/mqtt"
)

// migrationAccounts adds users of SHOP that lack one permission each.
var migrationAccounts = strings.Replace(changeoverAccounts, "{user: shop, password: p}", `{user: shop, password: p}
  {user: noopen, password: p, permissions: {publish: {deny: "$JS.API.STREAM.RESTORE.B.OPEN"}}}
  {user: noprepare, password: p, permissions: {publish: {deny: "$JS.API.STREAM.RESTORE.*.PREPARE"}}}
  {user: norestore, password: p, permissions: {publish: {deny: "$JS.API.STREAM.RESTORE.>"}}}
  {user: apionly, password: p, permissions: {publish: "$JS.API.>", subscribe: "_INBOX.>"}}`, 1)

// move is a single server on each side.
type move struct {
	*testing.T
	old, new *server.Server
}

func newMove(t *testing.T, oldProgram, settings string) move {
	config := "jetstream { store_dir: store }\n" + settings + migrationAccounts
	return move{
		T:   t,
		old: server.Start(t, server.Options{Program: oldProgram, Config: config}),
		new: server.Start(t, server.Options{Config: config}),
	}
}

// as returns the flags for the accounts of some users.
func (m move) as(users ...string) (flags []string) {
	for _, user := range users {
		flags = append(flags, "--from", m.old.URL(user+":p"), "--to", m.new.URL(user+":p"))
	}
	return flags
}

func (m move) tenants(user string) (before, after tenant) {
	return tenantOf(m.T, m.old, user), tenantOf(m.T, m.new, user)
}

// minor returns the minor version of the old side.
func (m move) minor() (minor int) {
	_, err := fmt.Sscanf(tenantOf(m.T, m.old, "shop").nc.ConnectedServerVersion(), "2.%d.", &minor)
	if err != nil {
		m.Fatal(err)
	}
	return minor
}

func migrateCommand(t *testing.T, command string, flags []string) *exec.Cmd {
	return server.Command(t, server.Binary(t), append(strings.Fields("migrate "+command), flags...)...)
}

// migrate runs the command, and requires an exit code and some texts in its output.
func migrate(t *testing.T, command string, flags []string, code int, texts ...string) string {
	t.Helper()
	return migrateWith(t, "", command, flags, code, texts...)
}

func migrateWith(t *testing.T, input, command string, flags []string, code int, texts ...string) string {
	t.Helper()
	cmd := migrateCommand(t, command, flags)
	cmd.Stdin = strings.NewReader(input)
	output, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code {
		t.Fatalf("migrate %s: %v, want exit code %d\n%s", command, err, code, output)
	}
	for _, text := range texts {
		if !bytes.Contains(output, []byte(text)) {
			t.Fatalf("migrate %s does not print %q:\n%s", command, text, output)
		}
	}
	return string(output)
}

// without returns the facts whose keys do not match a pattern.
func (all inventory) without(pattern string) inventory {
	rest, unwanted := maps.Clone(all), regexp.MustCompile(pattern)
	maps.DeleteFunc(rest, func(key, _ string) bool { return unwanted.MatchString(key) })
	return rest
}

// notMigrated matches what a migration does not keep: the creation time of streams, ephemeral consumers without
// acknowledgements, the names of the consumers of sources, and which messages above an ack floor were acknowledged.
const notMigrated = `^\S+ \S+ created$|consumer ephemeral|JS_SRC_|num_redelivered|consumer (busy|filtered) num_ack`

// requireClosed fails unless nothing stores the messages on a subject.
func (a tenant) requireClosed(subject string) {
	a.Helper()
	if _, err := a.nc.Request(subject, nil, server.Patience); err != nats.ErrNoResponders {
		a.Fatalf("publishing on %s: %v, want no responders", subject, err)
	}
}

// requireNext fetches and acknowledges messages, which must have some stream sequences.
func (a tenant) requireNext(stream, consumer string, seqs ...uint64) {
	a.Helper()
	for _, want := range seqs {
		m, err := a.nc.Request(apiPrefix+"CONSUMER.MSG.NEXT."+stream+"."+consumer, []byte("1"), server.Patience)
		a.must(err)
		meta, err := (&nats.Msg{Reply: m.Reply, Sub: new(nats.Subscription)}).Metadata()
		a.must(err)
		if meta.Sequence.Stream != want {
			a.Fatalf("consumer %s delivers message %d, want %d", consumer, meta.Sequence.Stream, want)
		}
		_, err = a.nc.Request(m.Reply, []byte(ack), server.Patience)
		a.must(err)
	}
}

func fromBoth(t *testing.T, test func(t *testing.T, oldProgram string)) {
	for name, program := range map[string]string{"nats-server": referenceBinary, "Trellis": server.Binary(t)} {
		t.Run("from "+name, func(t *testing.T) {
			t.Parallel()
			test(t, program)
		})
	}
}

func TestMigrationKeepsEverything(t *testing.T) {
	t.Parallel()
	fromBoth(t, func(t *testing.T, oldProgram string) {
		m := newMove(t, oldProgram, "")
		minor, all := m.minor(), m.as("sys", "shop", "bank")
		fillServer(t, m.old, minor)
		if minor == 10 { // it damages a compressed block in which it erases a message
			tenantOf(t, m.old, "shop").api("STREAM.DELETE.PACKED", "")
		}
		before := takeInventory(t, m.old)
		migrate(t, "plan", m.as("sys", "shop"), 0, `Cannot move: account "BANK" has streams`)
		migrate(t, "plan", all, 0, "KV_prefs", "work queue", "to copy")
		migrate(t, "sync --once", all, 0, "lag 0 messages")
		before.require(t, takeInventory(t, m.old))

		migrate(t, "cutover --yes", all, 0, "The new side is open")
		after := takeInventory(t, m.new)
		ignored := notMigrated
		if minor == 10 { // it reports an ack floor of 0 before the first delivery
			ignored += `|consumer (new|push) ack_floor`
		}
		before.without(ignored).require(t, after.without(ignored))
		migrate(t, "cutover --yes", all, 0, "The new side is open already")

		migrate(t, "rollback", all, 0, "The old side is open")
		before.require(t, takeInventory(t, m.old))
		shop, moved := m.tenants("shop")
		moved.requireClosed("orders.a")
		migrate(t, "cutover --yes", all, 0, "copying it anew")
		shop.requireClosed("orders.a")
		requireWorkContinues(t, m.new, minor)
	})
}

// requireWorkContinues uses what fillServer has stored, after a migration.
func requireWorkContinues(t *testing.T, s *server.Server, minor int) {
	shop := tenantOf(t, s, "shop")
	shop.requireNext("WORK", "worker", 2, 5)
	shop.requireNext("INTEREST", "slow", 4, 5)
	results := continueWork(t, s, minor)
	for key, want := range map[string]string{
		"duplicate seq": "5", "duplicate duplicate": "true", "next in empty seq": "1", "next in offset seq": "1000",
		"next in purged seq": "10", "next in tail seq": "6", "next in unwanted seq": "4",
	} {
		if results[key] != want {
			t.Errorf("%s: got %s, want %s", key, results[key], want)
		}
	}
	next := map[string]int{"busy": 4, "limited": 3, "filtered": 3, "unacked": 4, "all": 5, "new": 32}
	for consumer, seq := range next {
		if got := results["next of "+consumer]; !regexp.MustCompile(fmt.Sprintf(`^\{\d+ %d\}`, seq)).MatchString(got) {
			t.Errorf("consumer %s delivers %s, want message %d", consumer, got, seq)
		}
	}
	if minor >= 15 {
		shop.await("STREAM.INFO.QUEUE", "", func(info any) bool { return number(info, "state", "messages") == 0 })
		if n := number(shop.api("STREAM.INFO.QUEUE", ""), "state", "consumer_count"); n != 1 {
			t.Errorf("the sourced work queue has %d consumers", n)
		}
	}
}

// contentsOf is the part of an inventory that concerns the messages of some streams.
func (a tenant) contentsOf(streams ...string) inventory {
	all := make(inventory)
	for _, name := range streams {
		all.addStream(a, "shop "+name, name)
	}
	return all.without(` consumer | created$| config\.`)
}

func TestMigrationFollowsEveryChangeOfTheOldSide(t *testing.T) {
	t.Parallel()
	fromBoth(t, func(t *testing.T, oldProgram string) {
		m := newMove(t, oldProgram, "max_payload: 16384\n")
		shop, moved := m.tenants("shop")
		shop.stream("BULK", `,"max_consumers":1`)
		shop.stream("MEMORY", `,"storage":"memory","max_msgs_per_subject":5`)
		shop.stream("WORK", `,"retention":"workqueue"`)
		shop.consumer("WORK", "worker", `,"filter_subject":"work.b"`)
		for _, name := range []string{"GONE", "AGAIN"} {
			shop.stream(name, "")
		}
		shop.publish("bulk", 210)
		shop.publish("memory", 30)
		shop.publish("work", 30)
		shop.publish("again", 3)
		raw, err := net.Dial("tcp", m.old.Addr())
		shop.must(err)
		defer raw.Close()
		const odd = "NATS/1.0\r\nz:1\r\nA:  2 \r\nz:3\r\n\r\n"
		const connect = `CONNECT {"user":"shop","pass":"p","headers":true,"pedantic":false}`
		_, err = fmt.Fprintf(raw, connect+"\r\nHPUB bulk.*.é %d %[1]d\r\n%s\r\n", len(odd), odd)
		shop.must(err)
		shop.awaitLast("BULK", 211)
		shop.send("bulk.full", string(randomBytes(16384)))
		migrate(t, "sync --once", m.as("shop"), 0)
		moved.requireState("BULK", 212, 212)

		shop.consumer("BULK", "last", "") // leaves no room for the command's own
		shop.publish("bulk.more", 210)
		shop.api("STREAM.PURGE.BULK", `{"filter":"bulk.a"}`)
		shop.api("STREAM.MSG.DELETE.MEMORY", `{"seq":27}`)
		shop.fetch("WORK", "worker", ack, leave, ack)
		shop.await("STREAM.INFO.WORK", "", func(info any) bool { return number(info, "state", "messages") == 28 })
		shop.api("STREAM.DELETE.GONE", "")
		shop.api("STREAM.DELETE.AGAIN", "")
		shop.api("STREAM.CREATE.AGAIN", `{"name":"AGAIN","subjects":["gone.>"],"retention":"workqueue"}`)
		shop.publish("gone", 5)
		shop.api("STREAM.UPDATE.WORK", `{"name":"WORK","subjects":["work.>","more"],"retention":"workqueue"}`)
		migrate(t, "sync --once", m.as("shop"), 0)
		streams := []string{"AGAIN", "BULK", "MEMORY", "WORK"}
		contents := shop.contentsOf(streams...)
		contents.require(t, moved.contentsOf(streams...))

		m.new.Kill()
		m.new = server.Start(t, server.Options{Args: []string{"-c", "server.conf"}, Dir: m.new.Path("")})
		_, moved = m.tenants("shop")
		moved.requireClosed("more")
		migrate(t, "cutover --yes", m.as("apionly"), 0)
		contents.require(t, moved.contentsOf(streams...))
		if got := encode(field(moved.api("STREAM.NAMES", ""), "streams")); got != encode(streams) {
			t.Errorf("the new side has the streams %s", got)
		}
		moved.send("more", "")
		moved.requireNext("WORK", "worker", 5, 11)
	})
}

// twoStreams fills the old side with the streams A and B, which has a consumer.
func twoStreams(t *testing.T) (m move, shop, moved tenant) {
	m = newMove(t, referenceBinary, "")
	shop, moved = m.tenants("shop")
	for _, name := range []string{"A", "B"} {
		shop.stream(name, "")
		shop.publish(strings.ToLower(name), 3)
	}
	shop.consumer("B", "reader", "")
	return m, shop, moved
}

func TestCutoverAsksFirst(t *testing.T) {
	t.Parallel()
	m, shop, moved := twoStreams(t)
	for _, answer := range []string{"", "n\n", "\n"} {
		migrateWith(t, answer, "cutover", m.as("shop"), 1, "[y/N]", "nothing was changed")
	}
	shop.send("a.a", "")
	if names := list(moved.api("STREAM.NAMES", ""), "streams"); len(names) > 0 {
		t.Fatalf("the new side has %v", names)
	}
	migrateWith(t, "yes\r\n", "cutover", m.as("shop"), 0)
	moved.requireState("A", 4, 4)
}

func TestMigrationNamesWhatCannotMove(t *testing.T) {
	t.Parallel()
	m, shop, moved := twoStreams(t)
	moved.stream("A", "")
	moved.send("a.mine", "")
	moved.api("STREAM.CREATE.OTHER", `{"name":"OTHER","subjects":["b.x"]}`)
	problems := []string{`stream "A": the new side has another stream`, `stream "B": its subjects overlap`}
	migrate(t, "plan", m.as("shop"), 0, problems...)
	migrate(t, "sync", m.as("shop"), 1, problems...)
	migrate(t, "cutover --yes", m.as("shop"), 1, problems...)
	moved.api("STREAM.DELETE.OTHER", "")
	migrate(t, "plan --replicas 3", m.as("shop"), 0, `stream "B": the new side cannot place its 3 replicas`)
	old := m.old.URL("shop:p")
	migrate(t, "cutover --yes", []string{"--from", old, "--to", old}, 1, "must name Trellis")
	migrate(t, "cutover --yes", []string{"--from", old, "--to", m.new.URL("norestore:p")}, 1, "may not publish")
	text := migrate(t, "plan", []string{"--from", m.old.URL("shop:wrong"), "--to", old}, 1, "Authorization")
	if strings.Contains(text, "wrong") {
		t.Errorf("the password is printed: %s", text)
	}
	migrate(t, "plan", []string{"--from", old}, 2, "--to")

	migrate(t, "cutover --yes --exclude A", m.as("shop"), 0)
	migrate(t, "rollback", m.as("shop"), 0)
	shop.send("a.a", "")
	moved.send("a.mine", "")
	moved.requireState("A", 2, 2)
}

func TestAFailedCutoverLeavesAWayBackAndAWayOn(t *testing.T) {
	t.Parallel()
	m, shop, moved := twoStreams(t)
	migrate(t, "cutover --yes", m.as("noprepare"), 1, "The old side is open again")
	migrate(t, "cutover --yes --max-pause 1ns", m.as("shop"), 1, "Closing the old side", "The old side is open again")
	shop.send("b.a", "")
	shop.requireNext("B", "reader", 1)

	migrate(t, "cutover --yes", m.as("noopen"), 1, "The old side stays closed")
	shop.requireClosed("b.a")
	moved.requireClosed("b.a")
	migrate(t, "sync", m.as("shop"), 1, "a cutover has closed the old side")
	migrate(t, "rollback", m.as("shop"), 0)
	shop.send("a.a", "")
	shop.requireNext("B", "reader", 2)

	migrate(t, "cutover --yes", m.as("noopen"), 1, "The old side stays closed")
	moved.send("a.a", "only on the new side")
	migrate(t, "cutover --yes", m.as("shop"), 0)
	moved.requireState("A", 5, 5)
	moved.requireNext("B", "reader", 3, 4)

	migrate(t, "rollback", m.as("shop"), 0, `stream "A" has taken messages on the new side`)
	migrate(t, "cutover --yes", m.as("shop"), 1, `stream "A": the new side has messages from before a rollback`)
	moved.requireState("A", 5, 5)
	migrate(t, "cutover --yes --exclude A", m.as("shop"), 0)
	m.new.Kill()
	migrate(t, "rollback", m.as("shop"), 0, "The old side is open")
	shop.send("b.a", "")
	shop.requireNext("B", "reader", 3)
}

func TestOnlyAClosedCopyTakesMigratedMessages(t *testing.T) {
	t.Parallel()
	m, _, moved := twoStreams(t)
	migrate(t, "sync --once", m.as("shop"), 0)
	moved.requireClosed("a.a")
	for endpoint, body := range map[string]string{
		"STREAM.UPDATE.A":     `{"name":"A","subjects":["a.>"]}`,
		"STREAM.PURGE.A":      "",
		"STREAM.MSG.DELETE.A": `{"seq":1}`,
		"CONSUMER.CREATE.A.c": `{"stream_name":"A","config":{"durable_name":"c"}}`,
	} {
		if got := encode(moved.try(apiPrefix+endpoint, body)); !strings.Contains(got, "is being migrated") {
			t.Errorf("%s: %s", endpoint, got)
		}
	}
	migrate(t, "cutover --yes", m.as("shop"), 0)
	moved.api("STREAM.UPDATE.B", `{"name":"B","subjects":["b.>"],"metadata":{"trellis.migration":"again"}}`)
	moved.api("STREAM.RESTORE.B.PREPARE", `{"replace":true}`)
	moved.send("b.a", "")
	moved.requireNext("B", "reader", 1, 2, 3, 4)
}

func TestMigrationKeepsMQTTSessions(t *testing.T) {
	t.Parallel()
	m := newMove(t, referenceBinary, "server_name: one\n"+mqttForShop)
	leaveMQTTState(t, m.old)
	migrate(t, "cutover --yes", m.as("shop"), 0)
	requireMQTTState(t, m.new)
}

const mqttForShop = "no_auth_user: shop\nmqtt { listen: \"127.0.0.1:-1\" }\n"

var movedSession = mqtt.Connect{ID: "device", Resume: true}

func leaveMQTTState(t *testing.T, s *server.Server) {
	device, publisher := mqtt.Open(t, mqtt.Addr(s), 4, movedSession), mqtt.Open(t, mqtt.Addr(s), 4, mqtt.Connect{})
	device.Subscribe("plant/#", 1)
	device.Send(mqtt.Packet{Topic: "plant/held", Payload: "held", QoS: 2, ID: 7})
	device.Expect(mqtt.PUBREC)
	publisher.Publish(mqtt.Packet{Topic: "plant/a", Payload: "unacknowledged", QoS: 1})
	device.Receive("plant/a", "unacknowledged")
	device.Disconnect()
	publisher.Publish(mqtt.Packet{Topic: "plant/b", Payload: "queued", QoS: 1})
	publisher.Publish(mqtt.Packet{Topic: "r", Payload: "retained", QoS: 1, Retain: true})
	publisher.Disconnect()
}

func requireMQTTState(t *testing.T, s *server.Server) {
	device := mqtt.Dial(t, mqtt.Addr(s), 4)
	if ack := device.Connect(movedSession); ack.Code != 0 || !ack.Present {
		t.Fatalf("the session is not resumed: %v", ack)
	}
	device.Acknowledge(device.Receive("plant/a", "unacknowledged"))
	device.Acknowledge(device.Receive("plant/b", "queued"))
	releaser := mqtt.Open(t, mqtt.Addr(s), 4, mqtt.Connect{})
	releaser.Subscribe("r", 0)
	releaser.Receive("r", "retained")
	device.Send(mqtt.Packet{Type: mqtt.PUBREL, ID: 7})
	eventually(t, func() error {
		if p := device.Next(); p.Payload != "held" {
			return fmt.Errorf("got %v, want the released message", p)
		}
		return nil
	})
}

func TestMigrationPage(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("docs/guides/switching/migration.md")
	if err != nil {
		t.Fatal(err)
	}
	m, shop, _ := twoStreams(t)
	urls := strings.NewReplacer("$OLD", m.old.URL("shop:p"), "$NEW", m.new.URL("shop:p"))
	commands := regexp.MustCompile(`(?m)^trellis migrate (\w+) (--from \$OLD --to \$NEW)`).FindAllSubmatch(page, -1)
	if len(commands) != 4 {
		t.Fatalf("the page has %d commands", len(commands))
	}
	var sync *background
	for _, c := range commands {
		if command, flags := string(c[1]), strings.Fields(urls.Replace(string(c[2]))); command == "sync" {
			sync = startMigration(t, command, flags)
			sync.await("lag 0 messages, 0 of 2")
		} else {
			migrateWith(t, "y\n", command, flags, 0)
		}
	}
	sync.await("A cutover has taken over")
	shop.send("a.a", "")
}
