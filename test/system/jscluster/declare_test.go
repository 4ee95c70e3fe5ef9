//go:build integration

package jscluster

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

const declareBlock = "\nmodules { declare { "

// declare replaces the declarations in a server's configuration, for its next start or reload.
func declare(s *testcluster.Server, body string) {
	rest, _, _ := strings.Cut(s.Settings.Config, declareBlock)
	s.Settings.Config = rest + declareBlock + body + " } }\n"
}

func redeclare(body string, servers ...*testcluster.Server) {
	for _, s := range servers {
		declare(s, body)
		s.Reload()
	}
}

// declaredS declares the stream S of the account APP.
func declaredS(fields string) string {
	return `streams: [{ account: APP, name: S, subjects: "S.>", ` + fields + ` }]`
}

// startDeclaring starts a cluster, or for the size 1 a single server.
func startDeclaring(t *testing.T, size int, body string, extra ...string) *cluster {
	t.Helper()
	c := reserveCluster(t, size, extra...)
	for _, s := range c.Servers {
		s.Settings.Standalone = size == 1
		declare(s, body)
	}
	if size > 1 {
		return c.start()
	}
	c.Servers[0].Start()
	return c
}

type declareResult struct {
	OK       bool
	Objects  []struct{ Name, State, Detail string }
	Problems []string
}

// declareCommand sends the request of `trellis declare status` or `apply`.
func (d doctorClient) declareCommand(verb string, discard bool, names ...string) (r declareResult, err error) {
	err = d.ask("DECLARE."+verb, map[string]any{"discard": discard, "names": names}, &r)
	return r, err
}

// awaitDeclared waits until the status has a line with all texts, or without any until all matches.
func (d doctorClient) awaitDeclared(texts ...string) {
	d.t.Helper()
	poll.Until(d.t, func() error {
		r, err := d.declareCommand("STATUS", false)
		if len(texts) == 0 && r.OK {
			return nil
		}
		for _, o := range r.Objects {
			lacks := func(text string) bool { return !strings.Contains(o.Name+" "+o.State+" "+o.Detail, text) }
			if len(texts) > 0 && !slices.ContainsFunc(texts, lacks) {
				return nil
			}
		}
		time.Sleep(100 * time.Millisecond)
		return cmp.Or(err, fmt.Errorf("the status is %+v", r))
	})
}

func (d doctorClient) applyDeclared(discard, wantOK bool, names ...string) {
	d.t.Helper()
	if r, err := d.declareCommand("APPLY", discard, names...); err != nil || r.OK != wantOK {
		d.t.Fatalf("apply has returned %+v, %v", r, err)
	}
}

// logged counts the lines of all servers that contain a text.
func (c *cluster) logged(text string) (n int) {
	for _, s := range c.Servers {
		n += s.Log.Count(text)
	}
	return n
}

// expectUpdates lets all retries and the periodic check pass, and then counts the updates.
func (c *cluster) expectUpdates(want int) {
	c.t.Helper()
	time.Sleep(70 * time.Second)
	if got := c.logged("Updated a declared object"); got != want {
		c.t.Fatalf("there were %d updates, want %d", got, want)
	}
}

func (c *client) editByHand(stream string, change func(*api.StreamConfig)) {
	c.t.Helper()
	config := c.info(stream).Config
	change(&config)
	body, err := json.Marshal(config)
	check(c.t, err)
	c.must("STREAM.UPDATE."+stream, string(body), nil)
}

func TestRollingChangeOfADeclarationAndItsRollbackUpdateOnceEach(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		old, next := declaredS(`replicas: 3, description: old`), declaredS(`replicas: 3, description: next`)
		c := startDeclaring(t, 3, old)
		n1, n2, n3 := c.Servers[0], c.Servers[1], c.Servers[2]
		app, d := connect(t, n1, "app"), doctorOf(t, n1)
		awaitDescription := func(want string) {
			t.Helper()
			app.awaitInfo("S", want, func(i *api.StreamInfo) bool { return i.Config.Description == want })
		}
		if got := app.info("S").Config.Replicas; got != 3 {
			t.Fatalf("the stream has %d replicas", got)
		}

		n3.Stop()
		redeclare(next, n1, n2)
		d.awaitDeclared("APP/S waiting", "n3 is offline")
		n3.Start() // with the old file
		d.awaitDeclared("APP/S waiting", "not declared like this on n3")
		d.await("declare:APP/S waiting")
		c.awaitHealthy()
		d.applyDeclared(true, false)
		c.expectUpdates(0)
		redeclare(next, n3)
		awaitDescription("next")
		c.expectUpdates(1)

		n3.Stop()
		declare(n3, old)
		n3.Start() // alone with the old file
		c.expectUpdates(1)
		redeclare(old, n1)
		n2.Stop()
		declare(n2, old)
		n2.Start()
		awaitDescription("old")
		c.expectUpdates(2)
		d.awaitWell()
	})
}

func TestDeclarationsLeaveDriftAndDiscardingChangesToApply(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startDeclaring(t, 1, declaredS(`max_msgs: 5, consumers: [{ name: c }]`))
		s := c.Servers[0]
		app, d := connect(t, s, "app"), doctorOf(t, s)
		app.editByHand("S", func(c *api.StreamConfig) {
			c.MaxMsgs = 100
			c.Description = "by hand"
			c.Metadata["team"] = "tea"
		})
		app.publish("S", 1, 10)
		s.Reload()
		d.awaitDeclared("APP/S drifted", "max_msgs")
		d.await("declare:APP/S drifted", "trellis declare apply")
		d.applyDeclared(false, false)

		redeclare(declaredS(`max_msgs: 8, max_age: "1m", consumers: [{ name: c, filter_subject: "S.a" }]`), s)
		d.awaitDeclared("APP/S held", "max_age, max_msgs")
		d.awaitDeclared("APP/S/c held", "filter")
		d.applyDeclared(true, true, "APP/S/c")
		app.awaitMessages("S", 10)
		d.applyDeclared(true, true)
		if i := app.info("S"); i.State.Messages != 8 || i.Config.Description == "" || i.Config.Metadata["team"] == "" {
			t.Fatalf("after --discard, the stream is %+v", i)
		}

		redeclare(declaredS(`storage: memory, consumers: [{ name: c, deliver_policy: new }]`), s)
		d.awaitDeclared("APP/S blocked", "storage")
		d.awaitDeclared("APP/S/c blocked", "deliver_policy")
		d.applyDeclared(true, false)
		redeclare("", s)
		app.must("CONSUMER.INFO.S.c", "", nil)
		if i := app.info("S"); i.State.Messages != 8 || d.healthz(s).Status != "ok" {
			t.Fatalf("without its declaration, the stream is %+v", i)
		}
		if _, err := d.declareCommand("APPLY", false, "APP/S"); err == nil {
			t.Error("apply takes a name that is not declared")
		}
	})
}

func TestDeletedStreamReturnsOnlyAtAReloadOrApply(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startDeclaring(t, 1, declaredS(`consumers: [{ name: c }]`))
		s := c.Servers[0]
		app, d := connect(t, s, "app"), doctorOf(t, s)
		for _, bringBack := range []func(){s.Reload, func() { d.applyDeclared(false, true) }} {
			app.must("STREAM.DELETE.S", "", nil)
			time.Sleep(3 * time.Minute)
			d.awaitDeclared("APP/S missing", "deleted")
			if h := d.healthz(s); h.Status != "ok" {
				t.Fatalf("/healthz says %s", h.Error)
			}
			bringBack()
			app.must("CONSUMER.INFO.S.c", "", nil)
		}
	})
}

func TestOneReloadAdoptsAStreamMovesItAndHandsASubjectOver(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		stores := fmt.Sprintf(`storage { default: main, main { driver: file, dir: %q }
			other { driver: file, dir: %q } }`, t.TempDir(), t.TempDir())
		c := startDeclaring(t, 1, "", stores)
		s := c.Servers[0]
		app := connect(t, s, "app")
		app.must("STREAM.CREATE.S", `{"name":"S","subjects":["S.>","T.>"],"max_msgs":50}`, nil)
		app.publish("S", 1, 5)
		redeclare(`streams: [{ account: APP, name: T, subjects: "T.>" }
			{ account: APP, name: S, subjects: "S.>", store: other }]`, s)
		app.publish("T", 1, 1)
		s.Log.Await("Stream was moved to another store")
		app.expectMessages("S", 5)
		if got := app.info("S").Config.MaxMsgs; got != 50 {
			t.Errorf("max_msgs, which is not declared, is now %d", got)
		}
	})
}

func TestDeclaredStoreMatchesOnlyOnceTheStreamIsThere(t *testing.T) {
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size, " servers"), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) { testDeclaredStoreMatchesOnlyOnceTheStreamIsThere(t, size) })
		})
	}
}

func testDeclaredStoreMatchesOnlyOnceTheStreamIsThere(t *testing.T, size int) {
	const stores = `storage { default: default, tiny { driver: memory, max_bytes: 64KB }, roomy { driver: memory } }`
	const messages = 20
	c := startDeclaring(t, size, declaredS(`storage: memory`), stores)
	app, d := connect(t, c.Servers[0], "app"), doctorOf(t, c.Servers[0])
	d.awaitDeclared()
	for n := range messages {
		_, err := app.tryPublish("S.x", fmt.Sprintf("%-10000d.", n))
		check(t, err)
	}
	declareStore := func(name string) {
		redeclare(declaredS(`storage: memory, store: `+name), c.Servers...)
		_, err := d.declareCommand("APPLY", true)
		check(t, err)
	}
	declareStore("tiny")
	d.awaitDeclared("APP/S moving", "to store 'tiny', which has failed")
	d.applyDeclared(true, false)

	declareStore("roomy")
	d.awaitDeclared()
	app.awaitMessages("S", messages)
}

func TestMigratedStreamIsLeftAlone(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startDeclaring(t, 1, "")
		s := c.Servers[0]
		app := connect(t, s, "app")
		app.must("STREAM.CREATE.S", `{"name":"S","subjects":["closed"],"metadata":{"trellis.closed":"{}"}}`, nil)
		redeclare(declaredS(`consumers: [{ name: c }]`), s)
		d := doctorOf(t, s)
		d.applyDeclared(true, false)
		d.awaitDeclared("APP/S migrating")
		if i := app.info("S"); i.State.Consumers != 0 || i.Config.Subjects[0] != "closed" {
			t.Errorf("the stream is %+v", i)
		}
	})
}

func TestHealthWaitsOnlyForDeclaredStreamsThatHaveNeverExisted(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startDeclaring(t, 3, declaredS(`placement { tags: "at:n3" }, consumers: [{ name: c }]`))
		n1, n3 := c.Servers[0], c.Servers[2]
		connect(t, n1, "app").publish("S", 1, 3)
		awaitHealth := func(want string) {
			t.Helper()
			sys := connect(t, n1, "sys")
			poll.Until(t, func() error {
				if h := sys.healthz(n1); !strings.Contains(h.Status+h.Error, want) {
					return fmt.Errorf("/healthz says %+v", h)
				}
				return nil
			})
		}
		n3.Stop()
		n1.Stop()
		n1.Start()
		awaitHealth("ok")
		doctorOf(t, n1).awaitDeclared("APP/S unknown", "offline")

		n1.Stop()
		declare(n1, `streams: [{ account: APP, name: NEW, placement { tags: "at:n3" } }]`)
		n1.Start()
		awaitHealth(`"APP/NEW"`)
		n3.Start()
		awaitHealth("ok")
		connect(t, n1, "app").awaitMessages("S", 3)
	})
}
