//go:build integration

package paths

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
)

// deniedReaders are the ways in which the user limited reads the hub's streams.
var deniedReaders = map[string]func(*estate) jetstream.JetStream{
	"on the leader":     func(e *estate) jetstream.JetStream { return e.reader(e.near, limited) },
	"on another server": func(e *estate) jetstream.JetStream { return e.reader(e.far, limited) },
	"behind a leaf node": func(e *estate) jetstream.JetStream {
		return e.inDomain(e.addLeaf(limited, "", ""), "hub")
	},
	"under a mask": func(e *estate) jetstream.JetStream {
		e.near.Settings.Config = strings.Replace(e.near.Settings.Config, "transforms: []", `transforms: [{name: idle,
			driver: rule, on: deliver, subjects: ">", config: {rules: [{when: "false", drop: true}]}}]`, 1)
		e.near.Reload()
		return e.reader(e.near, limited)
	},
	"under a tenant's mask": func(e *estate) jetstream.JetStream {
		tenantOn(e.T, e.near, owner).deployRule("idle", `"on": "deliver", "subjects": "orders.>"`,
			`{"when": "false", "drop": true}`)
		return e.reader(e.near, limited)
	},
}

func TestADenyListHidesStoredMessages(t *testing.T) {
	t.Parallel()
	for name, connect := range deniedReaders {
		t.Run(name, func(t *testing.T) {
			e := startEstate(t, "")
			e.addStream(jetstream.LimitsPolicy, "orders.a", "orders.closed", "orders.b", "orders.closed", "orders.c")
			js := connect(e)
			e.expect(e.get(js, 1), "a")
			e.expect(e.get(js, 2), "denied")
			e.expect(e.inOrder(js, 3), "a,b,c")
			e.expect(e.take(e.durable(js, "shared"), 3), "a,b,c")
			e.expect(e.take(e.durable(e.owner, "shared"), 2), "closed,closed")

			bucket := must(e.owner.CreateKeyValue(t.Context(), jetstream.KeyValueConfig{Bucket: "B"}))(t)
			must(bucket.PutString(t.Context(), "open", "1"))(t)
			must(bucket.PutString(t.Context(), "closed", "2"))(t)
			keys := must(must(js.KeyValue(t.Context(), "B"))(t).ListKeys(t.Context()))(t)
			var listed []string
			for key := range keys.Keys() {
				listed = append(listed, key)
			}
			if !slices.Equal(listed, []string{"open"}) {
				t.Errorf("the keys are %q", listed)
			}

			watcher := must(must(js.KeyValue(t.Context(), "B"))(t).WatchAll(t.Context(), jetstream.IgnoreDeletes()))(t)
			e.expect(natsgo.Await(t, "the first value", watcher.Updates()).Key(), "open")
			if entry := natsgo.Await(t, "the end of the initial values", watcher.Updates()); entry != nil {
				t.Errorf("the watcher gets %s", entry.Key())
			}
		})
	}
}

func TestADeniedJobGoesToAnotherWorker(t *testing.T) {
	t.Parallel()
	for name, connect := range deniedReaders {
		t.Run(name, func(t *testing.T) {
			e := startEstate(t, "")
			e.addStream(jetstream.WorkQueuePolicy, "orders.closed", "orders.a", "orders.closed", "orders.b")
			e.expect(e.take(e.durable(connect(e), "workers"), 2), "a,b")
			e.expect(e.take(e.durable(e.owner, "workers"), 2), "closed,closed")
		})
	}
}

func TestAUserCannotHaveADeniedMessageStoredElsewhere(t *testing.T) {
	t.Parallel()
	s := startSite(t, "")
	s.call(s.owner, "orders.closed", card)
	for i, get := range []string{"$JS.API.DIRECT.GET.ORDERS", "$JS.API.STREAM.MSG.GET.ORDERS"} {
		to := fmt.Sprint("open.copy.", i)
		s.must(s.clerk.PublishRequest(get, to, []byte(`{"seq": 1}`)))
		stored := textOf(s.last(s.owner, "OPEN", to)) // a direct get has its refusal in the status
		if stored != "" && !strings.Contains(stored, "some messages are denied") {
			t.Errorf("%s has stored %q", get, stored)
		}
	}
	s.must(s.clerk.PublishMsg(schedule("open.orders.when", "orders.closed", "open.orders.y")))
	s.server.Log.Await(`Publish Violation - Subject "orders.closed"`)
}

func TestAnAllowListOfInboxesLetsItsUserReadStreams(t *testing.T) {
	e := startEstate(t, "")
	e.addStream(jetstream.LimitsPolicy, "orders.a", "orders.closed")
	js := e.reader(e.far, "narrow")
	e.expect(e.get(js, 2), "closed")
	e.expect(e.take(e.durable(js, "all"), 2), "a,closed")
}

// awaitBlocked waits until a mirror or source reports that its second message is denied.
func (e *estate) awaitBlocked(stream jetstream.Stream) {
	e.Helper()
	poll.Until(e, func() error {
		response := must(e.owner.Conn().Request("$JS.API.STREAM.INFO.COPY", nil, patience))(e)
		if info := string(response.Data); !strings.Contains(info, "message 2 of the upstream is denied") {
			return fmt.Errorf("the copy has %s", info)
		}
		return nil
	})
	if n := must(stream.Info(e.Context()))(e).State.Msgs; n != 1 {
		e.Errorf("the copy has %d messages", n)
	}
}

func TestACopyStopsAtAMessageThatDenyExportsCovers(t *testing.T) {
	t.Parallel()
	source := jetstream.StreamConfig{Name: "COPY", Sources: []*jetstream.StreamSource{{Name: "SITE", Domain: "edge"}}}
	for name, c := range map[string]struct {
		retention jetstream.RetentionPolicy
		copy      jetstream.StreamConfig
	}{
		"mirror":                 {jetstream.LimitsPolicy, mirror("SITE", "edge")},
		"source of a work queue": {jetstream.WorkQueuePolicy, source},
	} {
		t.Run(name, func(t *testing.T) {
			e := startEstate(t, "")
			leaf := e.addLeaf(owner, `deny_exports: "site.closed"`, "")
			e.fill(e.reader(leaf, owner),
				jetstream.StreamConfig{Name: "SITE", Subjects: []string{"site.>"}, Retention: c.retention},
				"site.a", "site.closed", "site.b")
			copied := e.fill(e.owner, c.copy)
			e.awaitBlocked(copied)

			leaf.Settings.Config = strings.Replace(leaf.Settings.Config, "site.closed", "other", 1)
			leaf.Reload()
			e.expect(e.stored(copied, 2), "closed")
			e.expect(e.stored(copied, 3), "b")
		})
	}
}

func TestAForwardIsJudgedByItsNewSubject(t *testing.T) {
	e := startEstate(t, "")
	e.addStream(jetstream.LimitsPolicy)
	site := e.reader(e.addLeaf(owner, `deny_exports: "site.>"`, ""), owner)
	stream := e.fill(site, jetstream.StreamConfig{Name: "SITE", Subjects: []string{"site.>"}}, "site.a")
	must(stream.CreateConsumer(t.Context(), jetstream.ConsumerConfig{
		Durable: "up", FilterSubject: "site.>", Metadata: map[string]string{"trellis.forward": "orders.>"},
	}))(t)
	e.expect(e.stored(must(e.owner.Stream(t.Context(), "ORDERS"))(t), 1), "a")
}
