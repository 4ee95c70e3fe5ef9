//go:build integration

package deployments

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// busy marks a message, and first loops a million times if that begins with "slow".
const busy = `export default m => {
	if (m.text().startsWith("slow")) for (let i = 0; i < 1e6; i++);
	return { headers: { Seen: "yes" } };
}`

// sharing gives the account APP the messages of OTHER on shared.>.
var sharing = strings.NewReplacer(
	"APP { ", `APP { imports: [ { stream: { account: OTHER, subject: "shared.>" } } ], `,
	"OTHER { ", `OTHER { exports: [ { stream: "shared.>" } ], `,
)

func startSharing(t *testing.T, config string) *process {
	p := newProcess(t, "n1", jetStream+config)
	p.options.Config = sharing.Replace(p.options.Config)
	p.start()
	return p
}

func numbered(prefix string, n int) (payloads []string) {
	for i := range n {
		payloads = append(payloads, prefix+strconv.Itoa(i))
	}
	return payloads
}

// awaitInterest publishes until a subscriber on another server gets a message, and then drops what it has got.
func awaitInterest(from *user, subject string, sub *nats.Subscription) {
	t := from.t
	poll.Until(t, func() error {
		from.publishAll(subject, []string{"probe"})
		if n, _, _ := sub.Pending(); n == 0 {
			return errors.New("no message has arrived")
		}
		return nil
	})
	from.publishAll(subject, []string{"last"})
	for string(next(t, sub).Data) != "last" {
	}
}

// At a quota of 1 %, the slow messages of these tests take far longer than any test may wait.
const starved = "deployments { accounts: [APP], max_cpu: 1, rollback_window: 0s }\n"

func TestSlowDeliverScriptDoesNotHoldUpARoute(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	all := newCluster(t, 2, jetStream+starved)
	for _, p := range all { // all accounts share one connection
		p.options.Config = strings.Replace(p.options.Config, "name: C1,", "name: C1, pool_size: 1,", 1)
	}
	start(all...)
	awaitMembers(all...)
	app, other := all[0].as("app"), all[0].as("other")
	slow, quick := all[1].as("app").subscribe("orders.new"), all[1].as("other").subscribe("orders.new")
	unrelated := all[1].as("app").subscribe("plain")
	awaitInterest(app, "orders.new", slow)
	awaitInterest(app, "plain", unrelated)
	awaitInterest(other, "orders.new", quick)
	app.deploy(scriptOn("deliver", "orders.>"), scriptOf(t, busy))

	app.publishAll("orders.new", numbered("slow", 256))
	app.publishAll("plain", []string{"behind"})
	next(t, unrelated)
	other.publishAll("orders.new", []string{"behind"})
	next(t, quick)
	if m := next(t, slow); string(m.Data) != "slow0" || m.Header.Get("Seen") != "yes" {
		t.Errorf("the tenant gets %q with %v", m.Data, m.Header)
	}
	if n, _, _ := slow.Pending(); n > 128 {
		t.Errorf("%d slow messages have come first", n)
	}
}

func TestABurstAcrossARoutePassesATenantsMask(t *testing.T) {
	testsize.FullOnly(t)
	t.Parallel()
	const messages = 300_000
	all := newCluster(t, 2, jetStream+block+"budgets { server_memory: 256MB }")
	start(all...)
	awaitMembers(all...)
	app, sub := all[0].as("app"), all[1].as("app").subscribe("orders.new")
	check(t, sub.SetPendingLimits(-1, -1))
	awaitInterest(app, "orders.new", sub)
	app.deploy(scriptOn("deliver", "orders.>"),
		scriptOf(t, `export default m => ({ json: { ...m.json(), card: "***" } })`))
	for n := range messages {
		check(t, app.conn.Publish("orders.new", fmt.Appendf(nil, `{"id":%d,"card":"4111111111111111"}`, n)))
	}
	for n := range messages {
		if m := next(t, sub); string(m.Data) != fmt.Sprintf(`{"id":%d,"card":"***"}`, n) {
			t.Fatalf("message %d is %q", n, m.Data)
		}
	}
	expectPeakBelow(all[1], 256<<10)
}

func TestBacklogKeepsTheOrderAcrossSubjectsAndARemoval(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	p := startSharing(t, block)
	app, other := p.as("app"), p.as("other")
	app.deploy(scriptOn("deliver", "shared.selected"), scriptOf(t, busy))
	subs := []*nats.Subscription{p.as("app").subscribe("shared.*"), p.as("app").subscribe("shared.*")}
	subjects := []string{"shared.plain", "shared.selected", "shared.plain"}
	const messages = 3000
	for n := range messages {
		check(t, other.conn.Publish(subjects[n%3], []byte(strconv.Itoa(n))))
	}
	for _, sub := range subs {
		for n := range messages {
			if m := next(t, sub); string(m.Data) != strconv.Itoa(n) || (m.Header.Get("Seen") != "") != (n%3 == 1) {
				t.Fatalf("message %d is %q on %s with %v", n, m.Data, m.Subject, m.Header)
			}
		}
	}

	slow := testsize.Pick(16, 256)
	payloads := append(numbered("slow", slow), "after")
	other.publishAll("shared.selected", payloads[:slow])
	_, err := app.Remove(t.Context(), api.Request{Name: "deliver"})
	check(t, err)
	other.publishAll("shared.selected", payloads[slow:])
	for _, want := range payloads {
		if m := next(t, subs[0]); string(m.Data) != want {
			t.Fatalf("got %q, want %q", m.Data, want)
		}
	}
	p.awaitEmptyBudget()
}

func TestSubscriberIsDisconnectedWhenTheBacklogIsFull(t *testing.T) {
	t.Parallel()
	for limit, config := range map[string]string{
		"budgets.max_memory":    "budgets { max_memory: 16MB }",
		"spare memory":          fmt.Sprintf("budgets { max_memory: %dMB }", testsize.Pick(88, 256)),
		"budgets.server_memory": "budgets { max_memory: -1, server_memory: 256MB }",
	} {
		t.Run(limit, func(t *testing.T) {
			t.Parallel()
			p := startSharing(t, starved+config)
			p.as("app").deploy(scriptOn("deliver", "shared.>"), scriptOf(t, busy))
			other, subscriber := p.as("other"), p.as("app")
			subscriber.subscribe("shared.x")
			other.publishAll("shared.x", numbered("slow", 256))
			large := strings.Repeat("x", 1_000_000)
			for range testsize.Pick(70, 700) {
				other.publishAll("shared.x", []string{large})
			}
			if line := p.WaitFor("Slow Consumer Detected"); !strings.Contains(fmt.Sprint(line), limit) {
				t.Errorf("the log says %v", line)
			}
			poll.Until(t, func() error {
				if !subscriber.conn.IsClosed() {
					return errors.New("the subscriber is still connected")
				}
				return nil
			})
			expectWithinCap(p)
		})
	}
}

func TestBacklogUsesTheSpareMemoryOfItsAccount(t *testing.T) {
	t.Parallel()
	p := startSharing(t, starved+"budgets { server_memory: 4GB }")
	app, other := p.as("app"), p.as("other")
	app.deploy(scriptOn("deliver", "shared.>"), scriptOf(t, busy))
	sub := app.subscribe("shared.x")
	other.publishAll("shared.x", numbered("slow", 256))
	large, messages := strings.Repeat("x", 1_000_000), testsize.Pick(72, 180)
	for range messages {
		other.publishAll("shared.x", []string{large})
	}
	if held := p.charged(); held < int64(messages*len(large)) {
		t.Errorf("the backlog holds only %d bytes", held)
	}
	check(t, app.conn.FlushTimeout(server.Patience))
	if m := next(t, sub); string(m.Data) != "slow0" {
		t.Errorf("the subscriber gets %.20q", m.Data)
	}
}

func TestConsumersKeepThePaceOfTheirTenantsDeliverScript(t *testing.T) {
	t.Parallel()
	p := startSingle(t, jetStream+block+"budgets { max_memory: 16MB }")
	app := p.as("app")
	js, err := jetstream.New(app.conn, jetstream.WithDefaultTimeout(server.Patience))
	check(t, err)
	stream, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S", Subjects: []string{"orders.>"}})
	check(t, err)
	const messages = 200 // more than the budget holds
	for n := range messages {
		_, err := js.Publish(t.Context(), "orders.new", fmt.Appendf(nil, "%d %100000s", n, ""))
		check(t, err)
	}
	app.deploy(scriptOn("deliver", "orders.>"), scriptOf(t, `export default m => {
		const n = parseInt(m.text());
		return n % 3 == 0 ? null : { text: "" + n };
	}`))
	if m, err := stream.GetMsg(t.Context(), 2); err != nil || string(m.Data) != "1" {
		t.Errorf("a get returns %v, %v", m, err)
	}
	sub := app.subscribe("pushed")
	_, err = stream.CreatePushConsumer(t.Context(), jetstream.ConsumerConfig{
		DeliverSubject: "pushed", AckPolicy: jetstream.AckNonePolicy,
	})
	check(t, err)
	for n, sequence := 0, uint64(1); n < messages; n++ {
		if n%3 == 0 {
			continue
		}
		m := next(t, sub)
		metadata, err := m.Metadata()
		if err != nil || string(m.Data) != strconv.Itoa(n) || metadata.Sequence.Consumer != sequence {
			t.Fatalf("message %d is %.20q with %+v, %v", n, m.Data, metadata, err)
		}
		sequence++
	}
}

func TestTenantsMaskCoversEveryResponseOfABatchedGet(t *testing.T) {
	t.Parallel()
	const messages = 100
	app := startSingle(t, jetStream+block).as("app")
	js, err := jetstream.New(app.conn, jetstream.WithDefaultTimeout(server.Patience))
	check(t, err)
	_, err = js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S", AllowDirect: true})
	check(t, err)
	for range messages {
		_, err := js.Publish(t.Context(), "S", []byte("secret"))
		check(t, err)
	}
	app.deploy(scriptOn("deliver", "S"), scriptOf(t, `export default m => ({ text: "masked" })`))
	sub := app.subscribe("got")
	check(t, app.conn.PublishRequest("$JS.API.DIRECT.GET.S", "got", fmt.Appendf(nil, `{"seq":1,"batch":%d}`, messages)))
	for n := range messages {
		if m := next(t, sub); string(m.Data) != "masked" || m.Reply != "" {
			t.Fatalf("response %d is %q, with the reply subject %q", n, m.Data, m.Reply)
		}
	}
}

func TestOperatorsMaskHoldsBehindTheBacklog(t *testing.T) {
	t.Parallel()
	p := newProcess(t, "n1", jetStream+block+`transforms: [
	  { name: mask, driver: rule, on: deliver, subjects: "orders.>", config: { rules: [ { payload: '"masked"' } ] } }
	  { name: rename, driver: rule, on: import, subjects: "from.orders.renamed", emit: ">",
	    config: { rules: [ { subject: '"from.elsewhere"' } ] } }
	]`)
	p.options.Config = strings.NewReplacer(
		"APP { ", `APP { imports: [ { stream: { account: OTHER, subject: "orders.>" }, prefix: from } ], `,
		"OTHER { ", `OTHER { exports: [ { stream: "orders.>" } ], `,
	).Replace(p.options.Config)
	p.start()
	app, other := p.as("app"), p.as("other")
	app.deploy(scriptOn("deliver", "own"), scriptOf(t, busy))
	expectMasked := func(what string, sub *nats.Subscription) {
		t.Helper()
		if m := next(t, sub); string(m.Data) != "masked" {
			t.Errorf("%s arrives as %q", what, m.Data)
		}
	}

	imported := app.subscribe("from.>")
	for _, subject := range []string{"orders.new", "orders.renamed"} {
		other.publishAll(subject, []string{"secret"})
		expectMasked("the import of "+subject, imported)
	}

	js, republished := app.jetStream(), app.subscribe("republished")
	stream, err := js.CreateStream(t.Context(), jetstream.StreamConfig{
		Name: "S", Subjects: []string{"orders.>", "copy", "timer"}, AllowMsgSchedules: true, AllowDirect: true,
		RePublish: &jetstream.RePublish{Source: "copy", Destination: "republished"},
	})
	check(t, err)
	_, err = js.Publish(t.Context(), "orders.new", []byte("secret"))
	check(t, err)
	_, err = js.PublishMsg(t.Context(), &nats.Msg{Subject: "timer", Header: nats.Header{
		"Nats-Schedule":        {"@at 2001-01-01T00:00:00Z"},
		"Nats-Schedule-Source": {"orders.new"}, "Nats-Schedule-Target": {"copy"},
	}})
	check(t, err)
	expectMasked("a republished copy", republished)
	_, err = stream.CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "C0", FilterSubject: "copy"})
	check(t, err)
	expectMasked("a consumer's copy", app.pull(0, 1))
	if m, err := stream.GetLastMsgForSubject(t.Context(), "copy"); err != nil || string(m.Data) != "masked" {
		t.Errorf("a get of the copy returns %v, %v", m, err)
	}
}
