//go:build integration

package jscluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/internal/base/transfer"
	"github.com/trellismq/trellis/plugins/streams/doctor"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// startDomain starts a server without a cluster, in a domain of its name.
func startDomain(s *testcluster.Server, dir, config string) {
	s.Settings = testcluster.Settings{Standalone: true, Config: fmt.Sprintf(
		"jetstream { store_dir: %q, domain: %s }\n%s%s", dir+"/"+s.Name, s.Name, accounts, config)}
	s.Start()
}

// awaitTransfer waits until a stream has one transfer, which meets a condition.
func (c *client) awaitTransfer(stream, what string, ok func(transfer.Report) bool) {
	c.t.Helper()
	poll.Until(c.t, func() error {
		var response struct{ Transfers []transfer.Report }
		c.must("STREAM.TRANSFERS."+stream, "", &response)
		if len(response.Transfers) != 1 || !ok(response.Transfers[0]) {
			time.Sleep(200 * time.Millisecond)
			return fmt.Errorf("%s should have %s: %+v", stream, what, response.Transfers)
		}
		return nil
	})
}

func (c *client) awaitMissed(stream string, n uint64) {
	c.t.Helper()
	c.awaitTransfer(stream, fmt.Sprint("missed ", n), func(r transfer.Report) bool { return r.Missed == n })
}

// publishRounds publishes n messages on each subject, in turns.
func (c *client) publishRounds(n int, subjects ...string) {
	c.t.Helper()
	for range n {
		for _, subject := range subjects {
			_, err := c.Publish(c.ctx, subject, []byte("x"))
			check(c.t, err)
		}
	}
}

func TestSourcesAndMirrorsReportAnOutageAndWhatLimitsHaveRemoved(t *testing.T) {
	limits := map[string]string{
		"count": `,"max_msgs":20`, "bytes": `,"max_bytes":900`, "subject": `,"max_msgs_per_subject":5`,
		"age": `,"max_age":20000000000`, "interest": `,"max_msgs":20,"retention":"interest"`, "none": "", "purged": "",
	}
	readers := map[string]string{"source": `"sources":[%s]`, "mirror": `"mirror":%s`}
	// By name: the last token of the filter, and how many messages of a round match it.
	filters := map[string]struct {
		token   string
		matches uint64
	}{"all": {">", 2}, "half": {"a", 1}, "quiet": {"z", 0}}
	for _, fault := range []string{"link cut", "reader stopped", "upstream restarted"} {
		t.Run(fault, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				dir := t.TempDir()
				c := testcluster.Start(t, testcluster.Options{})
				hub, site := c.Reserve(), c.Reserve()
				address := hub.ReserveLeafAddr()
				startDomain(hub, dir, fmt.Sprintf("leafnodes { listen: %q }", address))
				startDomain(site, dir, fmt.Sprintf(
					`leafnodes { remotes: [{url: "nats://app:app@%s", account: APP}] }`, address))
				hub.AwaitLeafs(1)
				to, from := connect(t, hub, "app"), connect(t, site, "app")
				each := func(do func(name, limit, kind, filter string)) {
					for limit := range limits {
						for kind := range readers {
							for filter := range filters {
								do(limit+"_"+kind+"_"+filter, limit, kind, filter)
							}
						}
					}
				}
				publish := func(rounds int) {
					for limit := range limits {
						from.publishRounds(rounds, limit+".a", limit+".b")
					}
				}
				for limit, config := range limits {
					from.create(limit, 1, config)
				}
				each(func(name, limit, kind, filter string) {
					upstream := fmt.Sprintf(`{"name":%q,"filter_subject":"%s.%s","external":{"api":"$JS.%s.API"}}`,
						limit, limit, filters[filter].token, site.Name)
					to.must("STREAM.CREATE."+name, fmt.Sprintf(`{"name":%q,`+readers[kind]+"}", name, upstream), nil)
				})
				time.Sleep(3 * time.Second)
				const before, during = 15, 50
				publish(before)
				each(func(name, _, _, filter string) { to.awaitMessages(name, before*filters[filter].matches) })
				time.Sleep(5 * time.Second)
				doctorOf(t, hub).until(func(r doctor.Result) bool { return len(r.Findings) == 0 })

				if fault == "reader stopped" {
					hub.Stop()
				} else {
					c.Link(hub, site).Cut()
					d := doctorOf(t, hub)
					vnet.ExpectDuration(t, 0, 15*time.Second, func() {
						each(func(name, limit, kind, _ string) { d.await(kind+":APP/"+name+"/"+limit, "is stalled") })
					})
				}
				publish(during)
				from.must("STREAM.PURGE.purged", "", nil)
				time.Sleep(30 * time.Second)
				if fault == "upstream restarted" {
					site.Stop()
					site.Start()
				}
				if fault == "reader stopped" {
					hub.Start()
				}
				c.Link(hub, site).Heal()
				time.Sleep(10 * time.Second)
				doctorOf(t, hub).awaitWell()
				to = connect(t, hub, "app")
				each(func(name, limit, _, filter string) {
					lacking := (before+during)*filters[filter].matches - to.info(name).State.Messages
					counted := limit != "purged"
					if fault == "upstream restarted" { // only the gap is known
						counted = filter == "all" && limit != "interest"
					}
					if !counted {
						lacking = 0
					}
					to.awaitMissed(name, lacking)
				})
				to.awaitMissed("count_source_all", 80)
				hub.Log.Await("The upstream has removed messages before they were copied")
				doctorOf(t, hub).until(func(r doctor.Result) bool {
					return strings.Contains(fmt.Sprint(r.Findings), "has missed 80 messages")
				})
			})
		})
	}
}

func TestReaderThatRestartsBeforeItsFirstMessageCountsWhatItMissed(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		c := testcluster.Start(t, testcluster.Options{})
		hub, site := c.Reserve(), c.Reserve()
		address := hub.ReserveLeafAddr()
		startDomain(hub, dir, fmt.Sprintf("leafnodes { listen: %q }", address))
		startDomain(site, dir, fmt.Sprintf(
			`leafnodes { remotes: [{url: "nats://app:app@%s", account: APP}] }`, address))
		hub.AwaitLeafs(1)
		to, from := connect(t, hub, "app"), connect(t, site, "app")
		from.create("S", 1, `,"max_msgs":20`)
		from.publishRounds(30, "S.a") // these are gone before the first contact
		from.must("STREAM.PURGE.S", "", nil)
		sources := fmt.Sprintf(`,"sources":[{"name":"S","external":{"api":"$JS.%s.API"}}]`, site.Name)
		to.create("T", 1, sources)
		time.Sleep(10 * time.Second)
		hub.Stop()
		from.publishRounds(100, "S.a")
		hub.Start()
		time.Sleep(10 * time.Second)
		to = connect(t, hub, "app")
		to.awaitMissed("T", 80)

		to.must("STREAM.DELETE.T", "", nil)
		to.create("T", 1, sources)
		to.awaitMessages("T", 20)
		to.awaitMissed("T", 0)
	})
}

func TestStalledSourceShowsOnlyInItsOwnAccount(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startCluster(t, 3)
		app, other, d := connect(t, c.Servers[0], "app"), connect(t, c.Servers[0], "other"), doctorOf(t, c.Servers[0])
		for tenant, limit := range map[*client]string{app: "1", other: "-1"} {
			tenant.create("S", 1, on("n2")+`,"max_msgs":20`)
			tenant.create("T", 1, on("n3")+`,"sources":[{"name":"S"}],"discard":"new","max_msgs":`+limit)
			tenant.publishRounds(1, "S.a")
			tenant.awaitMessages("T", 1)
			tenant.publishRounds(100, "S.a")
		}
		vnet.ExpectDuration(t, 0, 5*time.Second, func() { d.await("source:APP/T/S", "maximum messages exceeded") })
		app.awaitTransfer("T", "a stall", func(r transfer.Report) bool { return r.Stalled && r.Backlog == 20 })
		other.awaitMessages("T", 101)
		other.awaitTransfer("T", "nothing to report", func(r transfer.Report) bool {
			return r.Status == transfer.Status{Kind: "source", Account: "OTHER", Stream: "T", Name: "S"}
		})
		app.must("STREAM.UPDATE.T", streamConfig("T", 1, on("n3")+`,"sources":[{"name":"S"}]`), nil)
		app.awaitMessages("T", 21)
		app.awaitMissed("T", 80)
		d.awaitWell()
	})
}

// addDurable creates the consumer "c".
func (c *client) addDurable(stream, filter, metadata string) {
	c.t.Helper()
	c.must("CONSUMER.CREATE."+stream+".c", fmt.Sprintf(`{"stream_name":%q,"config":{"durable_name":"c",`+
		`"ack_policy":"explicit","filter_subject":%q,"metadata":{%s}}}`, stream, filter, metadata), nil)
}

func TestForwardsAndDeadLettersStayStalledWhileLimitsRemoveTheirMessages(t *testing.T) {
	for _, kind := range []string{transfer.Forward, transfer.DeadLetter} {
		t.Run(kind, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				app := connectAlone(t, "")
				app.create("S", 1, `,"max_msgs":20`)
				app.addDurable("S", "S.a", `"trellis.`+kind+`":"T.a"`)
				for range 100 {
					app.publishRounds(1, "S.a", "S.b")
					if kind == transfer.DeadLetter {
						m, err := app.nc.Request("$JS.API.CONSUMER.MSG.NEXT.S.c", nil, time.Minute)
						check(t, err)
						check(t, m.Term())
					}
					time.Sleep(100 * time.Millisecond)
				}
				d := doctorOf(t, app.server)
				vnet.ExpectDuration(t, 0, 100*time.Millisecond, func() { d.await(kind+":APP/S/c", "is stalled") })
				app.create("T", 1, "")
				app.awaitMessages("T", 10)
				time.Sleep(20 * time.Second)
				app.server.Log.Await("limits remove messages before they are copied")
				app.awaitMissed("S", 90)
				d.awaitWell()
			})
		})
	}
}
