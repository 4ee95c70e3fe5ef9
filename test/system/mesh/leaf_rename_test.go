//go:build integration

package mesh

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/plugins/deployments/api"
	deploy "github.com/trellismq/trellis/plugins/deployments/client"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
)

const tenantOptions = `wasm: "` + tenantModule + `", emit: "ACME.>", config {tenant: acme}`

// onPublish returns the configuration of one publish transform.
func onPublish(options string) string {
	return "\ntransforms: [{name: first, on: publish, " + options + "}]\n"
}

// onEitherSide runs a test with config on the hub, and again with config on the spoke. far is the other server.
func onEitherSide(t *testing.T, config string, test func(t *testing.T, renaming, far *member)) {
	vnet.Test(t, func(t *testing.T) {
		t.Run("on the hub", func(t *testing.T) {
			c := network(t, nil)
			hub, address := addHub(c, config, "")
			test(t, hub, addSpoke(c, quiet, remote(address, "")))
		})
		t.Run("on the spoke", func(t *testing.T) {
			c := network(t, nil)
			hub, address := addHub(c, quiet, "")
			test(t, addSpoke(c, config, remote(address, "")), hub)
		})
	})
}

// expectAnnounced checks the subjects that far has learnt from the server of nc, without those of protocols.
func expectAnnounced(t *testing.T, nc *nats.Conn, far *member, want ...string) {
	t.Helper()
	marker := "up._" + nats.NewInbox()
	far.AwaitLeafs(1)
	natsgo.Subscribe(t, nc, marker)
	far.AwaitLeafInterest(marker, 1)
	var got []string
	for _, sub := range far.AwaitLeafs(1)[0].Interest {
		if !strings.ContainsAny(sub.Subject, "$_") {
			got = append(got, sub.Subject)
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("the other side knows of %q, want %q", got, want)
	}
}

func TestRenamedMessagesOfALeafNodeReachSubscribersAndStreams(t *testing.T) {
	config := "jetstream {}" + onPublish(`subjects: "t.>", `+tenantOptions)
	onEitherSide(t, config, func(t *testing.T, renaming, far *member) {
		nc := renaming.Connect()
		sub := natsgo.Subscribe(t, nc, "ACME.t.>")
		createStream(t, nc, "S", "ACME.t.>")
		expectAnnounced(t, nc, far, "ACME.t.>", "t.>")
		js := must(jetstream.New(far.Connect()))(t)
		for i := range uint64(10) {
			if ack := must(js.Publish(t.Context(), "t.a", fmt.Append(nil, i)))(t); ack.Sequence != i+1 {
				t.Errorf("message %d has sequence %d", i, ack.Sequence)
			}
			natsgo.Expect(t, sub, "ACME.t.a", fmt.Sprint(i))
		}
	})
}

func TestRenamedMessagesOfALeafNodeReachTheGroupsOfTheirNewSubject(t *testing.T) {
	shipped := string(must(os.ReadFile("../../../examples/guests/route/route.conf"))(t))
	config := strings.Replace(shipped, "examples/", "../../../examples/", 1)
	onEitherSide(t, config, func(t *testing.T, renaming, far *member) {
		nc, publisher := renaming.Connect(), far.Connect()
		ordinary := must(nc.QueueSubscribeSync("orders.new", "clerks"))(t)
		urgent := must(nc.QueueSubscribeSync("orders.urgent", "couriers"))(t)
		expectFlow(t, far, publisher, nc, "ready")
		natsgo.Publish(t, publisher, "orders.new", `{"priority":"high"}`)
		natsgo.Publish(t, publisher, "orders.new", `{"priority":"low"}`)
		natsgo.Expect(t, urgent, "orders.urgent", `{"priority":"high"}`)
		natsgo.Expect(t, ordinary, "orders.new", `{"priority":"low"}`)
	})
}

func TestLeafInterestFollowsDeploymentsAndRollbacks(t *testing.T) {
	onEitherSide(t, `deployments { accounts: ["$G"] }`, func(t *testing.T, renaming, far *member) {
		const options = `"on": "publish", "emit": "ACME.>", "config": {"tenant": "acme"}, "subjects": `
		nc, name := renaming.Connect(), api.Request{Name: "rename"}
		expectAnnounced(t, nc, far)
		deployModule(t, nc, tenantModule, options+`"t.>"`)
		expectAnnounced(t, nc, far, "t.>")
		deployModule(t, nc, tenantModule, options+`"u.>"`)
		expectAnnounced(t, nc, far, "u.>")
		must(deploy.New(nc).Rollback(t.Context(), name))(t)
		expectAnnounced(t, nc, far, "t.>")
		renaming.Reload()
		expectAnnounced(t, nc, far, "t.>")
		must(deploy.New(nc).Remove(t.Context(), name))(t)
		expectAnnounced(t, nc, far)
	})
}

func TestOnlyTransformsThatMayRenameAttractTraffic(t *testing.T) {
	const (
		renames = `driver: rule, config {rules: [{subject: "'up.b'"}]}, `
		all     = `subjects: "up.*", `
	)
	script := func(body string) string { return all + scriptOption(t, "export default (m) => "+body) }
	cases := []struct{ name, config, want string }{
		{"a module that writes subjects", onPublish(all + tenantOptions), "up.*"},
		{"no transform", "", ""},
		{"a rule that renames", onPublish(all + renames), "up.*"},
		{"a rule that drops", onPublish(all + `driver: rule, config {rules: [{drop: true}]}`), ""},
		{"the sources of mappings", onPublish(all + `driver: mapping, config {mappings {"*.a": up.b}}`), "up.a"},
		{"a driver that writes headers", onPublish(all + "driver: identity"), ""},
		{"clients only", onPublish(all + renames + "kinds: STANDARD"), ""},
		{"leaf nodes only", onPublish(all + renames + "kinds: LEAFNODE"), "up.*"},
		{"another account", onPublish(all + renames + "accounts: B"), ""},
		{"another hook", strings.Replace(onPublish(all+renames), "publish", "deliver", 1), ""},
		{"an exception", onPublish(renames + `subjects: [up.a, "up.b.*"], except: "up.b.>"`), "up.a"},
		{"no other subject to emit", onPublish(renames + "subjects: up.b"), ""},
		{"beyond the leaf's permissions", onPublish(renames + `subjects: [up.a, secret, "down.>"]`), "up.a"},
		{"a script that renames", onPublish(script(`({subject: "up.b"})`)), "up.*"},
		{"a script that reads the subject", onPublish(script(`({text: m.subject})`)), ""},
		{"a script with emit", onPublish(script(`m.json()`) + `, emit: "up.*"`), "up.*"},
		{"a script with a computed result", onPublish(script(`m.json()`)), "up.*"},
		{"a script that masks", onPublish(script(`({json: {...m.json(), card: "***"}})`)), ""},
		{"an optional script", onPublish(script(`({text: ""})`) + ", required: false"), ""},
	}
	vnet.Test(t, func(t *testing.T) {
		c := network(t, nil)
		hub, address := addHub(c, users, "")
		spoke := addSpoke(c, quiet, remote("few:p@"+address, ""))
		nc, base := hub.Connect(as("a")), hub.Settings.Config
		for _, test := range cases {
			t.Run(test.name, func(t *testing.T) {
				if strings.Contains(test.name, "script") {
					testsize.ExtendedOnly(t) // compiling the interpreter takes seconds
				}
				hub.Settings.Config = base + test.config
				hub.Reload()
				expectAnnounced(t, nc, spoke, strings.Fields(test.want)...)
			})
		}
	})
}

func TestLeafPermissionsJudgeTheSubjectBeforeATransform(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := network(t, nil)
		hub, address := addHub(c, users+onPublish(`subjects: "*.a", `+tenantOptions), "")
		spoke := addSpoke(c, quiet, remote("few:p@"+address, ""))
		sub, publisher := natsgo.Subscribe(t, hub.Connect(as("a")), "ACME.>"), spoke.Connect()
		spoke.AwaitLeafInterest("*.a", 1)
		natsgo.Publish(t, publisher, "down.a", "forbidden")
		natsgo.Publish(t, publisher, "up.a", "allowed")
		natsgo.Expect(t, sub, "ACME.up.a", "allowed")
	})
}

// reloadWith adds options to all servers of the leaf cluster.
func (e *edgeCluster) reloadWith(config string) {
	for _, s := range e.servers {
		s.Settings.Config += config
		s.Reload()
	}
}

// join gives a queue group a member on every server of the leaf cluster.
func (e *edgeCluster) join(subject, group string) chan *nats.Msg {
	messages := make(chan *nats.Msg, 1000)
	for _, nc := range e.apps {
		must(nc.ChanQueueSubscribe(subject, group, messages))(e.t)
	}
	return messages
}

const weightedJobs = `driver: mapping
	config {mappings {job.new: [{destination: job.a, weight: 50}, {destination: job.b, weight: 50}]}}`

func TestLeafClusterDrawsARandomSubjectOnce(t *testing.T) {
	const jobs = `on: publish, subjects: "job.*", `
	random := scriptOption(t, `export default () => ({subject: Math.random() < 0.5 ? "job.a" : "job.b"})`)
	vnet.Test(t, func(t *testing.T) {
		for name, config := range map[string]string{
			"weights":          onPublish(jobs + weightedJobs),
			"script":           onPublish(jobs + random),
			"script with emit": onPublish(jobs + `emit: "job.*", ` + random),
			"weights after another transform": "\ntransforms: [{name: first, " + jobs + "driver: identity}, " +
				"{name: second, " + jobs + weightedJobs + "}]",
		} {
			t.Run(name, func(t *testing.T) {
				if strings.HasPrefix(name, "script") {
					testsize.ExtendedOnly(t) // compiling the interpreter takes seconds
				}
				e := startEdgeCluster(t, false)
				e.reloadWith(config)
				messages := make(chan *nats.Msg, 1000)
				must(e.apps[0].ChanSubscribe("job.a", messages))(t)
				must(e.apps[1].ChanSubscribe("job.b", messages))(t)
				e.sync()
				e.publish("job.new", 100)
				if counts := e.expectOnce(messages, 100); len(counts) != 2 {
					t.Errorf("%d subjects were drawn, want 2", len(counts))
				}
			})
		}
	})
}

func TestLeafClusterKeepsTheHubsGroupsForAnUnchangedSubject(t *testing.T) {
	const keep = `driver: mapping
		config {mappings {"job.*": [{destination: "job.$1", weight: 50}, {destination: job.new, weight: 50}]}}`
	sample := scriptOption(t, `export default (m, ctx) => { if (Math.random() < 0.01) ctx.log({subject: m.subject}) }`)
	vnet.Test(t, func(t *testing.T) {
		for name, options := range map[string]string{
			"weights":          keep,
			"script":           sample,
			"script with emit": `emit: "job.*", ` + sample,
		} {
			t.Run(name, func(t *testing.T) {
				if name != "weights" {
					testsize.ExtendedOnly(t) // compiling the interpreter takes seconds
				}
				e := startEdgeCluster(t, false)
				e.reloadWith(onPublish(`subjects: "job.*", ` + options))
				inCluster := e.join("job.*", "local")
				onBothSides := e.join("job.*", "workers")
				must(e.nc.ChanQueueSubscribe("job.*", "workers", onBothSides))(t)
				e.sync()
				e.publish("job.new", 100)
				e.expectOnce(inCluster, 100)
				e.expectOnce(onBothSides, 100)
			})
		}
	})
}

func TestLeafClusterServesOneGroupIfARandomRenameMayKeepTheSubject(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		e := startEdgeCluster(t, false)
		e.reloadWith(onPublish(`subjects: "job.*", ` + strings.Replace(weightedJobs, "job.a", "job.new", 1)))
		messages := e.join("job.new", "workers")
		must(e.apps[0].ChanQueueSubscribe("job.b", "canary", messages))(t)
		e.sync()
		e.publish("job.new", 100)
		e.expectOnce(messages, 100)
	})
}

func TestLeafClusterKeepsMessagesThatCrossANewRename(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		for name, options := range map[string]string{
			"fixed": `driver: rule, config {rules: [{subject: "'job.a'"}]}`, "random": weightedJobs,
		} {
			t.Run(name, func(t *testing.T) {
				e := startEdgeCluster(t, false)
				messages := e.join("job.*", "workers")
				e.sync()
				for _, s := range e.servers {
					e.network.Link(e.hub, s.member).SetLatency(time.Second)
				}
				e.publish("job.new", 30)
				natsgo.Flush(t, e.nc)
				e.reloadWith(onPublish(`subjects: "job.*", ` + options))
				e.expectOnce(messages, 30)
				e.publish("job.new", 30)
				e.expectOnce(messages, 30)
			})
		}
	})
}

func TestLeafClusterCopiesARejectedMessageOnce(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		e := startEdgeCluster(t, false)
		e.reloadWith(onPublish(`subjects: "job.*", rejects_to: rejected, driver: rule
			config {rules: [{when: "subject == 'job.bad'", reject: "'bad'"}, {subject: "'job.a'"}]}`))
		messages := e.join("rejected", "auditors")
		e.sync()
		e.publish("job.bad", 10)
		e.expectOnce(messages, 10)
	})
}

func TestLeafClusterRoutesEachPartOfASplitMessage(t *testing.T) {
	testsize.ExtendedOnly(t) // compiling the interpreter takes seconds
	vnet.Test(t, func(t *testing.T) {
		e := startEdgeCluster(t, true)
		stream := createStream(t, e.apps[0], "JOBS", "job.*")
		script := scriptOption(t, `export default () => [{}, {subject: "job.copy"}]`)
		e.reloadWith(onPublish(`subjects: "job.*", ` + script))
		originals, copies := e.join("job.new", "workers"), e.join("job.copy", "auditors")
		acks := natsgo.Subscribe(t, e.nc, "acks")
		e.sync()
		for i := range 30 { // each publisher has its own entry server
			if err := e.hub.Connect().PublishRequest("job.new", "acks", fmt.Append(nil, i)); err != nil {
				t.Fatal(err)
			}
			has(t, decodeObject(t, must(acks.NextMsg(time.Minute))(t).Data), "seq", 2*i+1, "error", nil)
		}
		e.expectOnce(originals, 30)
		e.expectOnce(copies, 30)
		if stored := must(stream.Info(t.Context()))(t).State.Msgs; stored != 60 {
			t.Errorf("the stream has %d messages, want 60", stored)
		}
	})
}

func TestRenameOfAllSubjectsKeepsNoPullOfAWorkerThatHasLeft(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const options = `subjects: ">", except: ["$JS.>", "$SYS.>", "_INBOX.>"], driver: rule
			config {rules: [{when: "subject == 'old'", subject: "'new'"}]}`
		c := network(t, nil)
		hub, address := addHub(c, "jetstream {}\n", "")
		spoke := addSpoke(c, onPublish(options), remote(address, ""))
		hub.AwaitLeafInterest(">", 1)
		nc := hub.Connect()
		config := jetstream.ConsumerConfig{Durable: "C", MaxDeliver: 1}
		consumer := must(createStream(t, nc, "S", "job").CreateConsumer(t.Context(), config))(t)
		pull := func(inbox string) {
			if err := nc.PublishRequest("$JS.API.CONSUMER.MSG.NEXT.S.C", inbox, []byte("1")); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}

		left := natsgo.Subscribe(t, nc, nats.NewInbox())
		pull(left.Subject)
		if err := left.Unsubscribe(); err != nil {
			t.Fatal(err)
		}
		must(nc.Request("job", []byte("1"), time.Minute))(t)
		if m := must(consumer.Next())(t); string(m.Data()) != "1" {
			t.Errorf("the next worker got %q", m.Data())
		}

		must(nc.Request("job", []byte("2"), time.Minute))(t)
		time.Sleep(time.Second)
		bridge := natsgo.Subscribe(t, spoke.Connect(), ">") // its only subscription
		pull(nats.NewInbox())
		for m := must(bridge.NextMsg(time.Minute))(t); string(m.Data) != "2"; {
			m = must(bridge.NextMsg(time.Minute))(t)
		}
	})
}
