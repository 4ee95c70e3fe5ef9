//go:build integration

package plugins

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/runtimes"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/system/plugins/kitcheck"
)

// wasmLimits keeps a module's own timeout out of the way on a busy machine.
const wasmLimits = `, limits: { timeout: "1m" }`

func cGuest(t *testing.T) string {
	path, err := filepath.Abs("../../../wasm/testdata/services.wasm")
	must(t, err)
	return fmt.Sprintf("wasm: %q", path) + wasmLimits
}

func goProcess(t *testing.T) string {
	path, err := os.Executable()
	must(t, err)
	return fmt.Sprintf("process: %q", path)
}

func TestEveryRuntimeHasThePublisherAndAllServices(t *testing.T) {
	t.Parallel()
	for name, place := range map[string]func(*testing.T) string{
		"compiled in": func(*testing.T) string { return "driver: probe" },
		"process":     goProcess,
		"script": func(t *testing.T) string {
			runtimes.LargeGuest(t)
			path, err := filepath.Abs("testdata/probe.js")
			must(t, err)
			return fmt.Sprintf("script: %q", path) + wasmLimits
		},
		"C": cGuest,
		"Go in WASM": func(t *testing.T) string {
			testsize.FullOnly(t)
			guest := runtimes.Guest{
				Package: "github.com/trellismq/trellis/test/system/plugins/probe", Contract: "Transform",
				Driver: "driver.Driver{}",
			}
			return fmt.Sprintf("wasm: %q", guest.Build(t, t.TempDir())) + wasmLimits
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			kitcheck.Run(t, startSingle(t, kitcheck.Config(t, place(t))).URL())
		})
	}
}

func probeWith(place, grants string) string {
	return fmt.Sprintf("\ntransforms: [{ name: probe, %s, on: publish, subjects: \"call.>\", grants: { %s } }]\n",
		place, grants)
}

func jetStream(t *testing.T) string {
	return fmt.Sprintf("\njetstream { store_dir: %q }\n", t.TempDir())
}

func TestServicesNeedTheirGrants(t *testing.T) {
	t.Parallel()
	for _, place := range []string{"driver: probe", goProcess(t) + `, timeout: "1m"`, cGuest(t)} {
		for _, grants := range []string{"", "kv: other"} {
			s := startSingle(t, kitcheck.Accounts+jetStream(t)+probeWith(place, grants))
			ann := kitcheck.Connect(t, s.URL(), "ann")
			ann.Respond("")
			for _, service := range []string{"lookup", "increment", "ask"} {
				ann.Expect(service, "svc.echo", "rejected: not granted")
			}
		}
	}
}

func TestRequestsStayInTheAccountOfTheMessage(t *testing.T) {
	t.Parallel()
	for _, place := range []string{"driver: probe", goProcess(t)} {
		s := startSingle(t, kitcheck.Accounts+jetStream(t)+probeWith(place+`, timeout: "1m"`, `ask: ">"`))
		ann, bob := kitcheck.Connect(t, s.URL(), "ann"), kitcheck.Connect(t, s.URL(), "bob")
		bob.Respond("from B")
		bob.Expect("ask.in", "B", "from B")
		ann.Expect("ask.in", "B", "rejected: not granted")
		ann.Expect("ask", "$SYS.REQ.USER.INFO", "rejected: is reserved")
	}
}

func TestCounterIsAtomicAndSurvivesAReload(t *testing.T) {
	t.Parallel()
	const clients, each = 4, 500
	base := kitcheck.Accounts + jetStream(t)
	s := startSingle(t, base+probeWith(cGuest(t), "counters: true"))
	counts := natsgo.Subscribe(t, connect(t, s.URL(), "ann"), "call.increment")
	var publishers sync.WaitGroup
	for range clients {
		nc := connect(t, s.URL(), "ann")
		publishers.Go(func() {
			for range each {
				_ = nc.Publish("call.increment", []byte("n")) // a loss shows below
			}
		})
	}
	publishers.Wait()
	seen := make(map[string]bool)
	for range clients * each {
		seen[string(next(t, counts).Data)] = true
	}
	if len(seen) != clients*each {
		t.Errorf("%d different counts in %d calls", len(seen), clients*each)
	}
	s.Settings.Config = base + probeWith("driver: probe", "counters: true")
	s.Reload()
	kitcheck.Connect(t, s.URL(), "amy").Expect("increment", "n", strconv.Itoa(clients*each+1))
}

func TestFailureInABatchCountsNoMessageTwice(t *testing.T) {
	t.Parallel()
	s := startSingle(t, kitcheck.Accounts+jetStream(t)+probeWith(cGuest(t), "counters: true"))
	counts := natsgo.Subscribe(t, connect(t, s.URL(), "ann"), "call.>")
	send(t, s.Addr, "PUB call.increment 1\r\nn\r\nPUB call.fail 1\r\nx\r\nPUB call.increment 1\r\nn\r\n")
	natsgo.Expect(t, counts, "call.increment", "1")
	natsgo.Expect(t, counts, "call.increment", "2")
}

func TestLookupsFollowTheBucket(t *testing.T) {
	t.Parallel()
	start := func(t *testing.T, grants string) (*testcluster.Server, *kitcheck.Client) {
		t.Parallel()
		s := startSingle(t, kitcheck.Accounts+jetStream(t)+probeWith("driver: probe", grants))
		return s, kitcheck.Connect(t, s.URL(), "ann")
	}
	manage := func(t *testing.T, c *kitcheck.Client) nats.JetStreamContext {
		js, err := c.JetStream(nats.MaxWait(testcluster.Patience))
		must(t, err)
		return js
	}
	t.Run("through updates, deletes, and its own deletion", func(t *testing.T) {
		_, ann := start(t, "kv: customers")
		kv := ann.Bucket(nats.KeyValueConfig{History: 5})
		for _, value := range []string{"gold", "silver"} {
			ann.Put(kv, "eu.c1", value)
			ann.Await("lookup", "eu.c1", value)
		}
		for _, remove := range []func(string, ...nats.DeleteOpt) error{kv.Delete, kv.Purge} {
			must(t, remove("eu.c1"))
			ann.Await("lookup", "eu.c1", "missing")
			ann.Put(kv, "eu.c1", "back")
			ann.Await("lookup", "eu.c1", "back")
		}
		must(t, manage(t, ann).DeleteKeyValue("customers"))
		ann.Put(ann.Bucket(nats.KeyValueConfig{}), "other", "new")
		ann.Await("lookup", "other", "new")
		ann.Expect("lookup", "eu.c1", "missing")
	})
	t.Run("when a purge of its stream leaves no marker", func(t *testing.T) {
		_, ann := start(t, "kv: customers")
		kv := ann.Bucket(nats.KeyValueConfig{})
		for _, key := range []string{"a", "b", "c"} {
			ann.Put(kv, key, key)
		}
		ann.Await("lookup", "c", "c")
		must(t, manage(t, ann).PurgeStream("KV_customers", &nats.StreamPurgeRequest{Subject: "$KV.customers.b"}))
		ann.Await("lookup", "b", "missing")
		ann.Expect("lookup", "a", "a")
	})
	t.Run("when a revision is deleted, and consumers may not linger", func(t *testing.T) {
		_, ann := start(t, "kv: customers")
		js := manage(t, ann)
		_, err := js.AddStream(&nats.StreamConfig{
			Name: "KV_customers", Subjects: []string{"$KV.customers.>"}, MaxMsgsPerSubject: 5,
			ConsumerLimits: nats.StreamConsumerLimits{InactiveThreshold: 5 * time.Second, MaxAckPending: 10},
		})
		must(t, err)
		for _, value := range []string{"first", "second"} {
			_, err := js.Publish("$KV.customers.a", []byte(value))
			must(t, err)
			ann.Await("lookup", "a", value)
		}
		must(t, js.DeleteMsg("KV_customers", 2))
		ann.Await("lookup", "a", "first")
	})
	t.Run("through changes of the memory limit", func(t *testing.T) {
		s, ann := start(t, "kv: customers, kv_memory: 10KB")
		base, _, _ := strings.Cut(s.Settings.Config, "\ntransforms")
		limit := func(size string) {
			s.Settings.Config = base + probeWith("driver: probe", "kv: customers, kv_memory: "+size)
			s.Reload()
		}
		kv := ann.Bucket(nats.KeyValueConfig{})
		ann.Put(kv, "small", "fits")
		ann.Put(kv, "large", strings.Repeat("x", 20_000))
		ann.Await("lookup", "small", "rejected: needs more than")
		limit("1MB")
		ann.Await("lookup", "small", "fits")
		consumers := func() (names []string) {
			for name := range manage(t, ann).ConsumerNames("KV_customers") {
				names = append(names, name)
			}
			return names
		}
		before := consumers()
		limit("2MB")
		ann.Expect("lookup", "small", "fits")
		isNew := func(name string) bool { return !slices.Contains(before, name) }
		if after := consumers(); slices.ContainsFunc(after, isNew) {
			t.Errorf("the bucket is loaded again: consumers %q, and then %q", before, after)
		}
		limit("10KB")
		ann.Await("lookup", "small", "rejected: needs more than")
	})
	t.Run("when keys expire", func(t *testing.T) {
		_, ann := start(t, "kv: customers")
		kv := ann.Bucket(nats.KeyValueConfig{TTL: 3 * time.Second}) // a busy machine needs time to see the key
		poll.Until(t, func() error {
			ann.Put(kv, "a", "soon gone")
			if got := ann.Call("lookup", "a"); got != "soon gone" {
				return fmt.Errorf("got %q", got)
			}
			return nil
		})
		ann.Await("lookup", "a", "missing")
	})
	t.Run("but fail while it exceeds the memory limit", func(t *testing.T) {
		_, ann := start(t, "kv: customers, kv_memory: 10KB")
		kv := ann.Bucket(nats.KeyValueConfig{})
		ann.Put(kv, "small", "fits")
		ann.Await("lookup", "small", "fits")
		ann.Put(kv, "large", strings.Repeat("x", 20_000))
		ann.Await("lookup", "small", "rejected: needs more than the 10240 bytes of grants.kv_memory")
		must(t, kv.Purge("large"))
		ann.Await("lookup", "small", "fits")
	})
	t.Run("and never miss a key of a large one after a restart", func(t *testing.T) {
		s, ann := start(t, "kv: customers")
		ann.Bucket(nats.KeyValueConfig{})
		keys, value := testsize.Pick(3_000, 50_000), strings.Repeat("v", 1000)
		js := manage(t, ann)
		for i := range keys {
			_, err := js.PublishAsync(fmt.Sprint("$KV.customers.", i), []byte(value), nats.StallWait(time.Minute))
			must(t, err)
		}
		natsgo.Await(t, "the puts", js.PublishAsyncComplete())
		s.Stop()
		s.Start()
		ann = kitcheck.Connect(t, s.URL(), "ann")
		poll.Until(t, func() error {
			got := ann.Call("lookup", strconv.Itoa(keys-1))
			if strings.Contains(got, "still being loaded") {
				return fmt.Errorf("got %q", got)
			}
			if got != value {
				t.Errorf("got %.80q", got)
			}
			return nil
		})
	})
}

func TestLookupsFindNothingWithoutJetStream(t *testing.T) {
	t.Parallel()
	s := startSingle(t, probeWith("driver: probe", "kv: customers"))
	kitcheck.Connect(t, s.URL(), "ann").Await("lookup", "c1", "missing")
}

func TestLookupsWorkOnEveryServerAndOutliveJetStream(t *testing.T) {
	t.Parallel()
	servers := startCluster(t, testcluster.Options{}, func() string {
		return kitcheck.Accounts + jetStream(t) + probeWith("driver: probe", "kv: customers")
	})
	owner := connect(t, servers[0].URL(), "ann")
	js, err := owner.JetStream(nats.MaxWait(5 * time.Second))
	must(t, err)
	poll.Until(t, func() error {
		kv, err := js.CreateKeyValue(&nats.KeyValueConfig{Bucket: "customers", Replicas: 3})
		if err == nil {
			_, err = kv.PutString("c1", "gold")
		}
		return err
	})
	var last *kitcheck.Client
	for _, s := range servers {
		last = kitcheck.Connect(t, s.URL(), "ann")
		last.Await("lookup", "c1", "gold")
	}
	servers[0].Stop()
	servers[1].Stop()
	last.Expect("lookup", "c1", "gold")
}

// A first look-up waits for a second, which a busy machine may exceed. So each attempt uses another account.
func TestFirstLookupOfAnAccountFindsABucketOnAnotherServer(t *testing.T) {
	t.Parallel()
	const attempts = 20 // more accounts than are preloaded
	accounts := "accounts {\n"
	for i := range attempts {
		accounts += fmt.Sprintf("X%d { jetstream: enabled, users: [{user: u%[1]d, password: pw}] }\n", i)
	}
	servers := startCluster(t, testcluster.Options{}, func() string {
		return accounts + "}" + jetStream(t) + probeWith("driver: probe", "kv: customers")
	})
	var answers []string
	for i := range attempts {
		user := fmt.Sprint("u", i)
		js, err := connect(t, servers[0].URL(), user).JetStream(nats.MaxWait(5 * time.Second))
		must(t, err)
		poll.Until(t, func() error {
			kv, err := js.CreateKeyValue(&nats.KeyValueConfig{Bucket: "customers"})
			if err == nil {
				_, err = kv.PutString("c1", "gold")
			}
			return err
		})
		answers = nil
		for _, s := range servers {
			answers = append(answers, kitcheck.Connect(t, s.URL(), user).Call("lookup", "c1"))
		}
		if !slices.ContainsFunc(answers, func(answer string) bool { return answer != "gold" }) {
			return
		}
	}
	t.Errorf("the first look-ups of the last account gave %q", answers)
}

func TestBucketsAreCopiedBeforeTheFirstLookup(t *testing.T) {
	t.Parallel()
	rest := jetStream(t) + probeWith("driver: probe", "kv: customers")
	s := startSingle(t, kitcheck.Accounts+rest)
	s.Settings.Config = strings.Replace(kitcheck.Accounts, "accounts {",
		"accounts {\nC { jetstream: enabled, users: [{user: cyd, password: pw}] }", 1) + rest
	s.Reload()
	for _, user := range []string{"ann", "cyd"} {
		c := kitcheck.Connect(t, s.URL(), user)
		c.Bucket(nats.KeyValueConfig{})
		js, err := c.JetStream(nats.MaxWait(testcluster.Patience))
		must(t, err)
		poll.Until(t, func() error {
			info, err := js.StreamInfo("KV_customers")
			if err == nil && info.State.Consumers == 0 {
				err = fmt.Errorf("the bucket of %s is not copied", user)
			}
			return err
		})
	}
}

func TestServicesReachTheHubOfALeafNode(t *testing.T) {
	t.Parallel()
	hub, leaf := startHubAndLeaf(t, jetStream(t)+`default_js_domain: { A: "" }`,
		`default_js_domain: { "$G": "" }`+probeWith(`driver: probe, timeout: "1m"`, `kv: customers, ask: "svc.>"`))
	owner, edge := kitcheck.Connect(t, hub.URL(), "ann"), kitcheck.Connect(t, leaf.URL(), "anybody")
	owner.Put(owner.Bucket(nats.KeyValueConfig{}), "c1", "gold")
	owner.Respond("hub: ")
	edge.Await("lookup", "c1", "gold")
	edge.Await("ask", "svc.echo", "hub: question")
}
