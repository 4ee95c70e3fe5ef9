//go:build integration

package paths

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
)

// stampOn returns a transform that stamps the messages on some subjects, and one that drops those on orders.hidden.
func stampOn(hook, subjects, options string) string {
	return fmt.Sprintf(`{name: hide, driver: rule, on: %s, subjects: "orders.hidden", %s
			config: {rules: [{drop: true}]}}
		{name: stamp, driver: stamp, on: %[1]s, subjects: %[3]q, %[2]s}`, hook, options, subjects)
}

// expectStamped checks each way of reading ORDERS, whose messages are a, hidden and b.
func (e *estate) expectStamped(js jetstream.JetStream, hook string) {
	e.Helper()
	e.expect(e.get(js, 1), "a "+hook)
	e.expect(e.get(js, 2), jetstream.ErrMsgNotFound.Error())
	both := fmt.Sprintf("a %s,b %[1]s", hook)
	e.expect(e.inOrder(js, 2), both)
}

func TestDeliverCoversTheReadersBehindALeafNode(t *testing.T) {
	e := startEstate(t, stampOn("deliver", "orders.>", ""))
	e.addStream(jetstream.LimitsPolicy)
	leaf := e.addLeaf(owner, "", "")
	live := natsgo.Subscribe(t, leaf.Connect(), "orders.>")
	worker := must(leaf.Connect().QueueSubscribeSync("orders.*", "workers"))(t)
	local := natsgo.Subscribe(t, e.connect(e.far, owner), "orders.>")
	e.far.AwaitLeafInterest("orders.>", 1)
	e.near.AwaitInterest("A", "orders.>", 2)
	e.near.AwaitInterest("A", "orders.*", 1)
	for _, name := range []string{"a", "hidden", "b"} {
		must(e.owner.Publish(t.Context(), "orders."+name, []byte(name)))(t)
	}
	for _, sub := range []*nats.Subscription{live, worker, local} {
		natsgo.Expect(t, sub, "orders.a", "a deliver")
		natsgo.Expect(t, sub, "orders.b", "b deliver")
	}
	js := e.inDomain(leaf, "hub")
	e.expectStamped(js, "deliver")
	e.expect(e.take(e.durable(js, "all"), 2), "a deliver,b deliver")
	copied := e.fill(e.reader(leaf, owner), mirror("ORDERS", "hub"))
	e.expect(e.stored(copied, 3), "b deliver")
}

func TestAMaskCoversWhatAStreamHasRenamedBeforeIt(t *testing.T) {
	e := startEstate(t, "")
	e.fill(e.owner, jetstream.StreamConfig{
		Name: "ORDERS", Subjects: []string{"orders.>", "archive.own"}, AllowDirect: true,
		SubjectTransform: &jetstream.SubjectTransformConfig{Source: "orders.>", Destination: "archive.>"},
	}, "orders.a", "archive.own")
	e.expect(e.get(e.owner, 1), "a")
	for _, s := range []*testcluster.Server{e.near, e.far} {
		mask := "transforms: [" + stampOn("deliver", "orders.>", "") + "]"
		s.Settings.Config = strings.Replace(s.Settings.Config, "transforms: []", mask, 1)
		s.Reload()
	}
	for _, js := range []jetstream.JetStream{e.owner, e.reader(e.far, owner)} {
		e.expect(e.get(js, 1), "a deliver")
		e.expect(e.inOrder(js, 2), "a deliver,own")
	}
	buried := e.fill(e.owner, jetstream.StreamConfig{Name: "DEAD", Subjects: []string{"dead"}})
	worker := must(e.owner.CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{
		Durable: "worker", Metadata: map[string]string{"trellis.dead_letter": "dead"},
	}))(t)
	must(0, must(worker.Next(jetstream.FetchMaxWait(patience)))(t).Term())(t)
	e.expect(e.stored(buried, 1), "a deliver")
}

func TestALeafNodeGetsNoForwardOfWhatAMaskHidesFromIt(t *testing.T) {
	e := startEstate(t, stampOn("deliver", "orders.a", ""))
	e.addStream(jetstream.LimitsPolicy, "orders.a")
	js := e.inDomain(e.addLeaf(owner, "", ""), "hub")
	forward := func(filter string) error {
		_, err := js.CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{
			Durable: "mine", FilterSubject: filter, Metadata: map[string]string{"trellis.forward": "mine"},
		})
		return err
	}
	for _, filter := range []string{"", "orders.a"} {
		if err := forward(filter); err == nil || !strings.Contains(err.Error(), "except_kinds") {
			t.Errorf("the forward of %q: %v", filter, err)
		}
	}
	must(0, forward("orders.b"))(t)
}

func TestAMirrorSaysThatAMaskFailsOnItsNextMessage(t *testing.T) {
	e := startEstate(t, `{name: mask, driver: rule, on: deliver, subjects: "orders.b"
		config: {rules: [{payload: "json.card"}]}}`)
	e.addStream(jetstream.LimitsPolicy, "orders.a", "orders.b", "orders.c")
	site := e.reader(e.addLeaf(owner, "", ""), owner)
	copied := e.fill(site, mirror("ORDERS", "hub"))
	poll.Until(t, func() error {
		response := must(site.Conn().Request("$JS.API.STREAM.INFO.COPY", nil, patience))(t)
		if info := string(response.Data); !strings.Contains(info, "a transform fails on message 2") {
			return fmt.Errorf("the copy has %s", info)
		}
		return nil
	})
	must(0, must(e.owner.Stream(t.Context(), "ORDERS"))(t).DeleteMsg(t.Context(), 2))(t)
	e.expect(e.stored(copied, 3), "c")
}

func TestExceptKindsExemptsALeafNodeFromDeliver(t *testing.T) {
	e := startEstate(t, stampOn("deliver", "orders.>", "except_kinds: [LEAFNODE, LEAFNODE_WS]"))
	e.addStream(jetstream.LimitsPolicy, "orders.a", "orders.hidden")
	leaf := e.addLeaf(owner, "", "")
	e.expect(e.stored(e.fill(e.reader(leaf, owner), mirror("ORDERS", "hub")), 2), "hidden")
	e.expect(e.get(e.reader(e.far, owner), 1), "a deliver")
}

func TestDeliverKeepsTheSubjectByWhichALeafNodeRoutes(t *testing.T) {
	e := startEstate(t, `{name: rename, driver: mapping, on: deliver, subjects: "orders.>", emit: "shown.>",
		config: {mappings: {"orders.>": "shown.>"}}}
		{name: stamp, driver: stamp, on: deliver, subjects: "shown.>"}`)
	e.addStream(jetstream.LimitsPolicy)
	leaf := e.addLeaf(owner, "", "")
	live := natsgo.Subscribe(t, leaf.Connect(), "orders.>")
	e.far.AwaitLeafInterest("orders.>", 1)
	natsgo.Publish(t, e.connect(e.far, owner), "orders.a", "a")
	natsgo.Expect(t, live, "orders.a", "a deliver")
	m := must(e.durable(e.inDomain(leaf, "hub"), "all").Next())(t)
	e.expect(m.Subject()+" "+string(m.Data()), "shown.a a deliver")
}

func TestDeliverRunsNeitherForAForwardNorForAProtocol(t *testing.T) {
	e := startEstate(t, `{name: stamp, driver: stamp, on: deliver, subjects: ">", except: "_INBOX.>", kinds: LEAFNODE}`)
	e.addStream(jetstream.LimitsPolicy, "orders.a")
	site := e.reader(e.addLeaf(owner, "", ""), owner)
	stream := e.fill(site, jetstream.StreamConfig{Name: "SITE", Subjects: []string{"site.>"}})
	must(e.owner.CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{
		Durable: "down", FilterSubject: "orders.>", Metadata: map[string]string{"trellis.forward": "site.>"},
	}))(t)
	e.expect(e.stored(stream, 1), "a")
	e.expect(e.stored(e.fill(site, mirror("ORDERS", "hub")), 1), "a deliver")
	e.expect(e.stored(e.fill(e.owner, mirror("SITE", "edge")), 1), "a")
}

func TestALeafNodesDeliverRunsOnceForItsOwnReaders(t *testing.T) {
	e := startEstate(t, "")
	e.addStream(jetstream.LimitsPolicy)
	leaf := e.addLeaf(owner, "", `transforms: [{name: stamp, driver: stamp, on: deliver, subjects: "*.a"}]`)
	js := e.inDomain(leaf, "hub")
	leaf.AwaitLeafInterest("orders.>", 1)
	must(js.Publish(t.Context(), "orders.a", []byte("a")))(t)
	e.expect(e.get(e.owner, 1), "a")
	e.expect(e.get(js, 1), "a deliver")

	e.fill(e.reader(leaf, owner), jetstream.StreamConfig{Name: "SITE", Subjects: []string{"site.>"}}, "site.a")
	e.expect(e.stored(must(e.inDomain(e.far, "edge").Stream(t.Context(), "SITE"))(t), 1), "a deliver")
	e.expect(e.stored(e.fill(e.owner, mirror("SITE", "edge")), 1), "a")
}

func TestExportCoversReadsThroughAnImportedAPI(t *testing.T) {
	e := startEstate(t, stampOn("export", "orders.>", "accounts: A"))
	e.addStream(jetstream.LimitsPolicy, "orders.a", "orders.hidden", "orders.b")
	for i, js := range []jetstream.JetStream{e.reader(e.near, importer), e.reader(e.far, importer)} {
		e.expectStamped(js, "export")
		e.expect(e.take(e.durable(js, "c"+strconv.Itoa(i)), 2), "a export,b export")
	}
	e.expectStamped(e.reader(e.far, renamer), "export") // through two imports
	e.expect(e.get(e.owner, 2), "hidden")
}

func TestAJobThatExportWithholdsGoesToAnotherWorker(t *testing.T) {
	e := startEstate(t, stampOn("export", "orders.>", "accounts: A"))
	e.addStream(jetstream.WorkQueuePolicy, "orders.hidden", "orders.a")
	e.expect(e.take(e.durable(e.reader(e.far, importer), "workers"), 1), "a export")
	e.expect(e.take(e.durable(e.owner, "workers"), 1), "hidden")
}

func TestDeliverRunsOnceForAnMQTTDelivery(t *testing.T) {
	t.Parallel()
	const burst = 10
	for _, level := range []byte{4, 5} {
		for name, subscribe := range map[string]func(device, cell, string, ...string) func() string{
			"plain": device.subscribe, "shared": device.share,
		} {
			t.Run(fmt.Sprint(name, level), func(t *testing.T) {
				t.Parallel()
				s := startSite(t, fmt.Sprintf(`{name: limit, driver: ratelimit, on: deliver, subjects: "p.>",
					config: {per: account, rate: 1, interval: "1h", burst: %d}}`, burst))
				d, c := device{dial: overTCP(s.mqttAddr), level: level, qos: 1}, cell{t, "once"}
				next := subscribe(d, c, owner)
				for i := range burst {
					d.publish(c, owner, "x", strings.Repeat("x", i+1))
					s.expect(next(), strings.Repeat("x", i+1))
				}
			})
		}
	}
}
