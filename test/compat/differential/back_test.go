package differential

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/system/mqtt"
)

// backAccounts adds users of SHOP with the permissions that the guide names, and with fewer.
var backAccounts = strings.Replace(changeoverAccounts, "{user: shop, password: p}", `{user: shop, password: p}
  {user: least, password: p, permissions: {publish: ["$JS.API.>", "$JS.SNAPSHOT.>"], subscribe: "_INBOX.>"}}
  {user: apionly, password: p, permissions: {publish: "$JS.API.>", subscribe: "_INBOX.>"}}`, 1)

// newReturn starts Trellis as the old side and nats-server as the new one. Only Trellis gets its settings.
func newReturn(t *testing.T, common, trellis string) move {
	config := "jetstream { store_dir: store }\n" + common + backAccounts + "\n"
	return move{
		T:   t,
		old: server.Start(t, server.Options{Config: config + trellis}),
		new: server.Start(t, server.Options{Program: referenceBinary, Config: config}),
	}
}

func (a tenant) requireNoStreams() {
	a.Helper()
	if names := list(a.api("STREAM.NAMES", ""), "streams"); len(names) > 0 {
		a.Fatalf("the account has the streams %v", names)
	}
}

// notRestored matches what a restore does not keep: creation times, the time of a removed message, the consumers of
// sources, the identities in their headers, and where a floor stands among removed messages.
const notRestored = `created$|last_ts$|JS_SRC_|(SOURCED|DRAINED|DEQUEUED) message|ack_floor.stream_seq`

func TestBackKeepsEverything(t *testing.T) {
	t.Parallel()
	m := newReturn(t, "", "")
	fillServer(t, m.old, 15)
	before := takeInventory(t, m.old)
	migrate(t, "back", m.as("sys", "shop"), 1, `Cannot move: account "BANK" has streams`, "--ignore BANK")
	migrate(t, "back --dry-run --ignore BANK", m.as("sys", "shop"), 0, `Left out, with streams: "BANK"`)
	tenantOf(t, m.new, "shop").requireNoStreams()

	all := m.as("sys", "shop", "bank")
	migrate(t, "back", all, 0, `Accounts covered: "SHOP", "BANK". No other account has streams.`)
	before.require(t, takeInventory(t, m.old))
	before.without(notRestored).require(t, takeInventory(t, m.new).without(notRestored))
	if output := migrate(t, "back", all, 0, "moved"); strings.Contains(output, "to copy") {
		t.Errorf("a second run copies again:\n%s", output)
	}
	continueWork(t, m.old, 15).require(t, continueWork(t, m.restartReference(), 15))
}

// restartReference restarts the nats-server of newReturn.
func (m move) restartReference() *server.Server {
	m.new.Stop()
	return server.Start(m.T, server.Options{
		Program: referenceBinary, Config: "jetstream { store_dir: store }\n" + backAccounts, Dir: m.new.Path(""),
	})
}

func TestBackToAClusterSurvivesTheLossOfALeader(t *testing.T) {
	t.Parallel()
	cluster := startSites(newClusterSites(t), referenceBinary)
	m := move{t, newSite(t, "").trellis(), cluster[0]}
	shop, _ := m.tenants("shop")
	shop.fillOrders(15)
	shop.stream("UP", "")
	shop.consumer("UP", "new", `,"deliver_policy":"new"`)
	shop.consumer("UP", "last", `,"deliver_policy":"last"`)
	shop.publish("up", 3)
	shop.stream("DRAINED", `,"sources":[{"name":"UP"}],"max_msgs":2`)
	shop.awaitLast("DRAINED", 3)
	shop.api("STREAM.MSG.DELETE.DRAINED", `{"seq":3}`)
	migrate(t, "back --replicas 3", m.as("shop"), 0)

	leader := field(tenantOf(t, m.new, "shop").api("STREAM.INFO.DRAINED", ""), "cluster", "leader")
	lost := slices.Index([]any{"n0", "n1", "n2"}, leader)
	cluster[lost].Stop()
	returned := tenantOf(t, cluster[(lost+1)%3], "shop")
	for _, path := range []string{"STREAM.INFO.UP", "CONSUMER.INFO.UP.new", "CONSUMER.INFO.UP.last"} {
		returned.await(path, "", func(info any) bool { return hasCurrent(1)(info) && !ledBy(leader.(string))(info) })
	}
	returned.awaitInterest("up.a", apiPrefix+"CONSUMER.MSG.NEXT.UP.new", apiPrefix+"CONSUMER.MSG.NEXT.UP.last")
	returned.requireNext("UP", "new", 1)
	returned.requireNext("UP", "last", 1)
	returned.send("up.a", "once")
	returned.await("STREAM.MSG.GET.DRAINED", `{"seq":4}`, func(response any) bool {
		return field(response, "message", "data") == "b25jZQ=="
	})
}

func TestBackListsWhatNATSServerTreatsDifferently(t *testing.T) {
	t.Parallel()
	m := newReturn(t, "", `deployments { accounts: [SHOP] }
		streaming { store: memory, account: BANK }
		modules { webhooks { endpoints: [{ name: billing, account: SHOP, stream: HOOKED, consumer: posted
		  url: "http://127.0.0.1:1/", secrets: ["whsec_MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5MDE="] }] } }`)
	shop, returned := m.tenants("shop")
	for _, name := range []string{"A", "MASKED", "HOOKED"} {
		shop.stream(name, "")
	}
	shop.stream("CACHE", `,"storage":"memory"`)
	for name, subjects := range map[string]string{"mask": "masked.>", "loose": "unstored.>"} {
		runTool(t, ".", server.Binary(t), "plugin", "deploy", "-s", m.old.URL("shop:p"), "--on", "deliver",
			"--subjects", subjects, "--config", `{"members":["card"]}`, name, "examples/guests/redact/redact.wasm")
	}
	shop.consumer("HOOKED", "posted", "")
	shop.consumer("A", "picky", `,"metadata":{"trellis.filter":"subject == \"a.b\""}`)
	shop.consumer("A", "keyed", `,"metadata":{"trellis.order_by":"subject"}`)
	shop.consumer("A", "it's", `,"max_deliver":2,"metadata":{"trellis.dead_letter":"dead"}`)
	shop.consumer("A", "future", `,"metadata":{"trellis.teleport":"yes"}`)
	shop.consumer("CACHE", "onward", `,"filter_subject":"cache.none","metadata":{"trellis.forward":"elsewhere"}`)
	shop.publish("a", 9)
	shop.publish("cache", 2)
	shop.consumer("A", "latest", `,"deliver_policy":"last_per_subject","filter_subject":"a.>"`)
	shop.send("a.a", "")
	shop.fetch("A", "picky", leave)
	shop.fetch("A", "keyed", leave, leave, leave)

	output := migrate(t, "back", m.as("shop"), 1, "nothing was changed",
		`consumer "picky" has trellis.filter`, `consumer "keyed" has trellis.order_by`, `--ignore 'it'\''s'`,
		`consumer "onward" has trellis.forward`, `"trellis.teleport"`, `"CACHE": it is a memory stream`,
		`the transform "mask" runs on delivery`, "add `allow_snapshots: true`", `the transform "loose"`,
		`the webhook "billing"`, "NATS Streaming")
	returned.requireNoStreams()
	flags := m.as("shop")
	for _, found := range regexp.MustCompile(`Accept that with --ignore ([^ ,\n]+)`).FindAllStringSubmatch(output, -1) {
		flags = append(flags, "--ignore", strings.Replace(found[1], `'it'\''s'`, "it's", 1))
	}
	migrate(t, "back --exclude TYPO", flags, 1, `--exclude "TYPO" names no stream`)
	migrate(t, "back --exclude MASKED", flags, 0, "(accepted)", `"MASKED": it is left out`)
	returned.requireState("CACHE", 2, 2)
	returned.requireNext("A", "latest", 7, 8, 9, 10)
}

func TestBackRefusesASelectionThatAnArchiveCannotHold(t *testing.T) {
	t.Parallel()
	m := newReturn(t, "", "")
	shop, returned := m.tenants("shop")
	shop.stream("A", "")
	for _, subject := range []string{"a.a", "a.b", "a.b"} {
		shop.send(subject, "")
	}
	shop.consumer("A", "latest", `,"deliver_policy":"last_per_subject","filter_subject":"a.>"`)
	shop.fetch("A", "latest", ack)
	migrate(t, "back", m.as("shop"), 1, `consumer "latest" has not finished`)
	shop.fetch("A", "latest", ack)
	migrate(t, "back", m.as("shop"), 0)
	returned.send("a.a", "")
	returned.requireNext("A", "latest", 4)
}

func TestBackKeepsAJobThatWasGivenUpAfterItsOnlyDelivery(t *testing.T) {
	t.Parallel()
	m := newReturn(t, "", "")
	shop, _ := m.tenants("shop")
	shop.stream("WORK", `,"retention":"workqueue"`)
	shop.consumer("WORK", "worker", `,"max_deliver":1`)
	shop.publish("work", 3)
	shop.fetch("WORK", "worker", nak, ack)
	shop.stream("NEWS", `,"retention":"interest"`)
	shop.consumer("NEWS", "reader", `,"max_deliver":1`)
	shop.publish("news", 3)
	shop.fetch("NEWS", "reader", nak, ack)
	migrate(t, "back", m.as("shop"), 1, `"NEWS": its messages up to sequence 1 have reached max_deliver`)
	migrate(t, "back --ignore NEWS", m.as("shop"), 0)
	returned := tenantOf(t, m.restartReference(), "shop") // at its start, it checks which messages are still needed
	returned.requireNext("NEWS", "reader", 3)
	returned.requireNext("WORK", "worker", 3)
	returned.await("STREAM.INFO.WORK", "", func(info any) bool { return number(info, "state", "messages") == 1 })
	returned.api("STREAM.MSG.GET.WORK", `{"seq":1}`)
}

func TestBackOverwritesNoStreamOfNATSServer(t *testing.T) {
	t.Parallel()
	m := newReturn(t, "", "")
	shop, returned := m.tenants("shop")
	for _, a := range []tenant{shop, returned} { // they differ only in the times of their messages
		a.stream("STALE", "")
		a.publish("stale", 3)
	}
	shop.stream("NEW", "")
	returned.stream("DELETED", "")
	before := takeInventory(t, m.new)
	migrate(t, "back --ignore STALE", m.as("shop"), 1, `"STALE": nats-server has another stream of this name`,
		`"DELETED": nats-server has it`)
	before.require(t, takeInventory(t, m.new))

	returned.api("STREAM.DELETE.STALE", "")
	migrate(t, "back", m.as("shop"), 0)
	returned.send("new.a", "after the return")
	migrate(t, "back", m.as("shop"), 1, `"NEW": nats-server has another stream of this name`)
	returned.requireState("NEW", 1, 1)
}

func TestBackRefusesWrongSidesAndUsers(t *testing.T) {
	t.Parallel()
	m := newReturn(t, "", "")
	shop, returned := m.tenants("shop")
	shop.stream("A", "")
	shop.send("a.a", string(randomBytes(900<<10)))
	trellis, reference := m.old.URL("shop:p"), m.new.URL("shop:p")
	migrate(t, "back", []string{"--from", trellis, "--to", trellis}, 1, "--to names Trellis")
	migrate(t, "back", []string{"--from", reference, "--to", trellis}, 1, "swapped")
	older := startRelay(t, m.new, func(line string) string {
		return strings.NewReplacer(`"level":5`, `"level":3`, `"version":"2.15.`, `"version":"2.12.`).Replace(line)
	})
	migrate(t, "back", []string{"--from", trellis, "--to", older}, 1, "nats-server 2.12.", "upgrade it to 2.15")
	migrate(t, "back", m.as("apionly"), 1, "may not publish on $JS.SNAPSHOT.RESTORE.>")
	returned.requireNoStreams()
	migrate(t, "back", m.as("least"), 0, "Accounts covered: that of user 1. Left out: all others.")
	returned.requireState("A", 1, 1)
}

// startRelay returns a URL of the user shop. Each line that the server sends there passes a function.
func startRelay(t *testing.T, to *server.Server, pass func(line string) string) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		client, err := listener.Accept()
		if err != nil {
			return
		}
		defer client.Close()
		upstream, err := net.Dial("tcp", to.Addr())
		if err != nil {
			return
		}
		go func() {
			_, _ = io.Copy(upstream, client)
			_ = upstream.Close()
		}()
		for lines := bufio.NewReader(upstream); err == nil; {
			var line string
			line, err = lines.ReadString('\n')
			_, _ = io.WriteString(client, pass(line))
		}
	}()
	return "nats://shop:p@" + listener.Addr().String()
}

// interrupt runs the command, and holds back the first line from a side that has a text while during runs.
func (m move) interrupt(
	side *server.Server, text string, during func(command *os.Process), flags ...string,
) (code int, output string) {
	reached, resume := make(chan struct{}), make(chan struct{})
	var once sync.Once
	urls := map[*server.Server]string{m.old: m.old.URL("shop:p"), m.new: m.new.URL("shop:p")}
	urls[side] = startRelay(m.T, side, func(line string) string {
		if strings.Contains(line, text) {
			once.Do(func() {
				close(reached)
				<-resume
			})
		}
		return line
	})
	var printed strings.Builder
	cmd := migrateCommand(m.T, "back", append(flags, "--from", urls[m.old], "--to", urls[m.new]))
	cmd.Stdout, cmd.Stderr = &printed, &printed
	if err := cmd.Start(); err != nil {
		m.Fatal(err)
	}
	select {
	case <-reached:
		during(cmd.Process)
	case <-time.After(server.Patience):
		m.Errorf("no line has %q", text)
		_ = cmd.Process.Kill()
	}
	close(resume)
	_ = cmd.Wait() // the exit code tells
	return cmd.ProcessState.ExitCode(), printed.String()
}

// In a response of nats-server, these show that a restore begins, and that it is complete.
const restoreBegins, restoreEnds = "stream_restore_response", "stream_create_response"

func TestBackNamesAStreamThatChangesMeanwhile(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(tenant){
		"publish":      func(a tenant) { a.send("a.a", "late") },
		"delete":       func(a tenant) { a.api("STREAM.MSG.DELETE.A", `{"seq":2}`) },
		"fetch":        func(a tenant) { a.fetch("A", "reader", ack) },
		"new consumer": func(a tenant) { a.consumer("A", "late", "") },
		"update":       func(a tenant) { a.api("STREAM.UPDATE.A", `{"name":"A","subjects":["a.>","b"]}`) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newReturn(t, "", "")
			shop, returned := m.tenants("shop")
			shop.stream("A", "")
			shop.publish("a", 3)
			shop.consumer("A", "reader", "")
			code, output := m.interrupt(m.new, restoreEnds, func(*os.Process) { change(shop) })
			if code != 1 || !strings.Contains(output, `stream "A": it has changed on Trellis meanwhile`) {
				t.Fatalf("exit code %d:\n%s", code, output)
			}
			returned.requireClosed("a.a")
			migrate(t, "back", m.as("shop"), 0)
			takeInventory(t, m.old).without(notRestored).require(t, takeInventory(t, m.new).without(notRestored))
		})
	}
}

func TestBackFinishesAfterItWasKilled(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		servers, replicas int
		at                string
	}{
		{1, 1, restoreBegins}, {1, 1, "$JS.SNAPSHOT.ACK.A."}, {1, 1, restoreEnds}, {1, 1, "stream_update_response"},
		{3, 1, restoreBegins}, {3, 1, "$JS.SNAPSHOT.ACK.A."}, {3, 3, "$JS.SNAPSHOT.ACK.A."},
	} {
		t.Run(fmt.Sprint(c.servers, " servers ", c.replicas, " replicas ", c.at), func(t *testing.T) {
			t.Parallel()
			m := move{T: t, new: startSites(backSites(t, c.servers), referenceBinary)[0]}
			m.old = startSites(backSites(t, c.replicas), server.Binary(t))[0]
			shop, returned := m.tenants("shop")
			config := fmt.Sprintf(`{"name":"A","subjects":["a.>"],"num_replicas":%d}`, c.replicas)
			shop.await("STREAM.CREATE.A", config, func(any) bool { return true })
			shop.awaitInterest("a.a")
			for payload := range slices.Chunk(randomBytes(12*400<<10), 400<<10) {
				shop.send("a.a", string(payload))
			}
			shop.stream("B", `,"sources":[{"name":"A"}]`)
			shop.awaitLast("B", 12)
			side, at := m.new, c.at
			if strings.HasPrefix(at, "$JS.SNAPSHOT") { // the chunk after the first window
				side, at = m.old, ".262144.14 "
			}
			m.interrupt(side, at, func(command *os.Process) { _ = command.Kill() })
			migrate(t, "back", m.as("shop"), 0, "Verified")
			returned.awaitInterest("a.a")
			returned.send("a.a", "next")
			returned.awaitLast("B", 13)
			returned.requireState("A", 13, 13)
		})
	}
}

func TestBackToleratesMessagesThatExpire(t *testing.T) {
	t.Parallel()
	m := newReturn(t, "", "")
	shop, _ := m.tenants("shop")
	shop.stream("A", `,"max_age":4000000000`)
	shop.consumer("A", "reader", "")
	shop.publish("a", 5)
	shop.fetch("A", "reader", ack, leave)
	code, output := m.interrupt(m.new, restoreEnds, func(*os.Process) {
		shop.await("STREAM.INFO.A", "", func(info any) bool { return number(info, "state", "messages") == 0 })
	})
	if code != 0 {
		t.Fatalf("exit code %d:\n%s", code, output)
	}
}

func TestBackKeepsASourceInAnotherAccount(t *testing.T) {
	t.Parallel()
	accounts := strings.NewReplacer(
		"SHOP { ", `SHOP { exports: [{service: "$JS.API.CONSUMER.>", response_type: stream}, {service: "$JS.FC.>"},
			{stream: "tobank.>"}], `,
		"BANK { ", `BANK { imports: [
			{service: {account: SHOP, subject: "$JS.API.CONSUMER.>"}, to: "SHOP.API.CONSUMER.>"},
			{service: {account: SHOP, subject: "$JS.FC.>"}}, {stream: {account: SHOP, subject: "tobank.>"}}], `,
	).Replace(changeoverAccounts)
	config := "jetstream { store_dir: store }" + accounts
	m := move{
		t, server.Start(t, server.Options{Config: config}),
		server.Start(t, server.Options{Program: referenceBinary, Config: config}),
	}
	shop, returnedShop := m.tenants("shop")
	bank, returnedBank := m.tenants("bank")
	shop.stream("ORDERS", "")
	shop.publish("orders", 3)
	bank.stream("ORDERS", `,"sources":[{"name":"ORDERS","external":{"api":"SHOP.API","deliver":"tobank"}}]`)
	bank.awaitLast("ORDERS", 3)
	bank.api("STREAM.MSG.DELETE.ORDERS", `{"seq":3}`)
	migrate(t, "back", m.as("bank", "shop"), 0)
	returnedShop.send("orders.a", "once")
	returnedBank.await("STREAM.MSG.GET.ORDERS", `{"seq":4}`, func(response any) bool {
		return field(response, "message", "data") == "b25jZQ=="
	})
}

func TestBackKeepsMQTTSessionsAndRefusesThoseOfMQTT5(t *testing.T) {
	t.Parallel()
	m := newReturn(t, "server_name: one\n"+strings.Replace(mqttForShop, "{", `{ ack_wait: "2s",`, 1), "")
	leaveMQTTState(t, m.old)
	m.awaitNoDevices()
	migrate(t, "back", m.as("shop"), 0)
	resumed := mqtt.Dial(t, mqtt.Addr(m.new), 4)
	if ack := resumed.Connect(movedSession); ack.Code != 0 || !ack.Present {
		t.Fatalf("the session is not resumed: %v", ack)
	}
	resumed.Send(mqtt.Packet{Type: mqtt.PUBREL, ID: 7})
	for awaited := map[string]bool{"unacknowledged": true, "queued": true, "held": true}; len(awaited) > 0; {
		delete(awaited, resumed.Next().Payload) // nats-server repeats a delivery only after ack_wait
	}
	newcomer := mqtt.Open(t, mqtt.Addr(m.new), 4, mqtt.Connect{})
	newcomer.Subscribe("r", 0)
	newcomer.Receive("r", "retained")

	expiry := mqtt.Properties{SessionExpiryInterval: new(uint32(3600))}
	device := mqtt.Open(t, mqtt.Addr(m.old), 5, mqtt.Connect{ID: "modern", Resume: true, Props: expiry})
	device.Disconnect()
	m.awaitNoDevices()
	migrate(t, "back --dry-run", m.as("shop"), 1, "have state of MQTT 5", `--ignore '$MQTT_sess'`)
}

func TestBackPage(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("docs/guides/switching/going-back.md")
	if err != nil {
		t.Fatal(err)
	}
	m := newReturn(t, "", "")
	shop, returned := m.tenants("shop")
	shop.stream("ORDERS", "")
	shop.publish("orders", 3)
	urls := strings.NewReplacer("$TRELLIS", m.old.URL("shop:p"), "$NATS", m.new.URL("shop:p"))
	commands := regexp.MustCompile(`(?m)^trellis migrate back (--from \$TRELLIS .*)`).FindAllSubmatch(page, -1)
	if len(commands) != 2 {
		t.Fatalf("the page has %d commands", len(commands))
	}
	for _, c := range commands {
		migrate(t, "back", strings.Fields(urls.Replace(string(c[1]))), 0)
	}
	returned.requireState("ORDERS", 3, 3)
}
