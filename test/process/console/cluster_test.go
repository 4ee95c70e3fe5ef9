//go:build integration

package console

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/deployments/client"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

func startCluster(t *testing.T) []*site { return startClusterWith(t, "") }

func startClusterWith(t *testing.T, config string) (sites []*site) {
	routes := []string{freeport.Addr(t), freeport.Addr(t), freeport.Addr(t)}
	for i, route := range routes {
		sites = append(sites, start(t, accounts("")+loginOn+config+fmt.Sprintf(`
			server_name: n%d
			server_tags: [n%[1]d]
			deployments { accounts: [SHOP], rollback_window: "0s" }
			cluster { name: C, listen: %q, routes: ["nats://%s"] }`, i+1, route, strings.Join(routes, `", "nats://`))))
	}
	return sites
}

// insist repeats a request until the cluster has formed.
func insist(t *testing.T, nc *nats.Conn, subject, body string) {
	t.Helper()
	await(t, func() error {
		_, err := tryRequest(nc, subject, body)
		return err
	})
}

// deployRule deploys a rule on "checked" for the connection's account.
func deployRule(t *testing.T, nc *nats.Conn, rule string) {
	t.Helper()
	options := api.Options{
		"on": json.RawMessage(`"publish"`), "subjects": json.RawMessage(`"checked"`),
		"config": json.RawMessage(`{"rules": [` + rule + `]}`),
	}
	await(t, func() error {
		request := api.DeployRequest{Name: "check", Kind: api.Driver, Driver: "rule", Options: options}
		_, err := client.New(nc).Deploy(t.Context(), request, nil)
		return err
	})
}

// The steps share one cluster, and the last one kills a server.
func TestCluster(t *testing.T) {
	t.Parallel()
	sites := startCluster(t)
	nc := sites[2].client("app")
	insist(t, nc, "$JS.API.STREAM.CREATE.R3", `{"name": "R3", "num_replicas": 3}`)
	insist(t, nc, "$JS.API.STREAM.CREATE.R1", `{"name": "R1", "placement": {"tags": ["n3"]}}`)
	insist(t, nc, "R1", "on another server")
	admin, app := sites[0].login("admin"), sites[0].login("app")

	showsServersAndStreams(t, sites, app)
	pagesConnectionsAcrossServers(t, sites, admin)
	showsAndRollsBackTransforms(t, nc, admin, app)
	stepsDown(t, admin, app)
	searchesStreams(t, nc, app)
	keepsTotalsCurrent(t, sites, nc)

	showsDetails(t, nc, admin, app)
	showsTransfers(t, nc, admin, app)
	admin.eventually("cluster/health", `"status":"healthy"`, `"online":3`)

	sites[2].Kill()
	admin.eventually("cluster/health", `"status":"unhealthy"`, "Offline servers: n3", "R1", "R3")
	admin.eventually("cluster/server?server=n3", `{"server":{"name":"n3"},"warnings":["Server n3: offline"]}`)
	admin.eventually("cluster/servers", `"total":3`, `"online":2`, `{"server":{"name":"n3"}}`)
	admin.eventually("cluster/servers?stores=true", `"stores":[{"name":`, `{"server":{"name":"n3"}}`)
	admin.eventually("cluster/streams?search=R1", `"offline_servers":["n3"]`)
	admin.eventually("cluster/streams?search=R3", `"offline_servers":["n3"]`, `"leader":"n`, `"offline":true`)
	admin.eventually("cluster/connections", "Server n3: offline", `"server":"n1"`)
	admin.eventually("transforms", "Server n3: offline", `"name":"check"`)
	app.eventually("streams", `{"name":"R1","error":`, `{"name":"R3","info":`)
}

func showsServersAndStreams(t *testing.T, sites []*site, app *browser) {
	for _, s := range sites {
		admin := s.login("admin")
		admin.eventually("cluster/servers", `"total":3`, `"online":3`, `"meta_leader":"n`)
		admin.eventually("cluster/streams", `"total":2`, `"name":"R1","servers":["n3"]`, `"messages":1`,
			`"replicas":[{"name":"n`, `"current":true`)
	}
	app.eventually("messages?stream=R1", `"seq":1`)
}

func showsDetails(t *testing.T, nc *nats.Conn, admin, app *browser) {
	id, err := nc.GetClientID()
	must(t, err)
	insist(t, nc, "$JS.API.CONSUMER.CREATE.R1.slow", `{"stream_name": "R1", "config": {"durable_name": "slow"}}`)
	printed, err := server.Command(t, server.Binary(t), "version").Output()
	must(t, err)
	version := `"version":"` + regexp.MustCompile(`\d+\.\d+\.\d+[^\s,]*`).FindString(string(printed)) + `"`
	const lag = `"num_pending":1,"num_redelivered":0,"num_waiting":0,"push":false,"seen_by":"n3","stream":"R1"`
	for path, text := range map[string]string{
		"cluster/server?server=n2":                           `"health":{"status":"ok"}`,
		"cluster/server?server=n3":                           version,
		"cluster/servers?versions=true":                      version,
		"cluster/consumers?server=n3&account=SHOP&stream=R1": lag,
		"cluster/stream?account=SHOP&stream=R1":              `"servers":["n3"]`,
		fmt.Sprint("cluster/connection?server=n3&cid=", id):  `"subject":"_INBOX.`,
	} {
		admin.eventually(path, text)
		app.get("%s", path).is(http.StatusForbidden)
	}
	admin.get("cluster/consumers?server=n3&account=OTHER&stream=R1").ok(`"total":0`)
	admin.get("cluster/server?server=n4").is(http.StatusNotFound)
	admin.eventually("cluster/stream?account=SHOP&stream=R1", `"store":"default","driver":"file"`)
	admin.get("cluster/stream?account=SHOP&stream=R").is(http.StatusNotFound)
	admin.get("cluster/stream?account=OTHER&stream=R1").is(http.StatusNotFound)
	admin.get("cluster/connection?server=n3&cid=1000000").is(http.StatusNotFound)
}

func showsTransfers(t *testing.T, nc *nats.Conn, admin, app *browser) {
	insist(t, nc, "$JS.API.STREAM.CREATE.COPY", `{"name": "COPY", "sources": [{"name": "ABSENT"}]}`)
	app.eventually("transfers?stream=COPY", `"stalled":true`)
	admin.eventually("cluster/health", "Stalled transfers: source:SHOP/COPY/ABSENT")
	admin.get("cluster/transfers?server=n3&account=SHOP&stream=R1").ok(`"total":0`)
	app.get("cluster/transfers?server=n3&account=SHOP&stream=COPY").is(http.StatusForbidden)
	insist(t, nc, "$JS.API.STREAM.DELETE.COPY", "")
	admin.eventually("cluster/health", `"status":"healthy"`)
}

func searchesStreams(t *testing.T, nc *nats.Conn, app *browser) {
	app.eventually("streams?search=r3", `"total":1`, `"name":"R3"`)
	insist(t, nc, "$JS.API.STREAM.CREATE.KV_R3", `{"name": "KV_R3"}`)
	app.eventually("streams?search=r3&offset=1", `"total":2`, `"rows":[{"name":"R3"`)
	app.eventually("streams?kind=kv", `"total":1`, `"name":"KV_R3"`)
	insist(t, nc, "$JS.API.STREAM.DELETE.KV_R3", "")
	app.eventually("streams?kind=kv", `"total":0`)
}

// keepsTotalsCurrent compares /varz, which reads counters, with /jsz, which visits the streams.
func keepsTotalsCurrent(t *testing.T, sites []*site, nc *nats.Conn) {
	const config = `{"name": "T", "storage": "memory", "max_bytes": %d, "num_replicas": %d}`
	for _, step := range []struct {
		subject, body string
		reserved      int64 // on all servers
	}{
		{"$JS.API.STREAM.CREATE.T", fmt.Sprintf(config, 1000, 3), 3000},
		{"T", "payload", 3000},
		{"R3", "payload", 3000},
		{"$JS.API.STREAM.LEADER.STEPDOWN.T", "", 3000},
		{"$JS.API.STREAM.UPDATE.T", fmt.Sprintf(config, 2000, 3), 6000},
		{"$JS.API.STREAM.UPDATE.T", fmt.Sprintf(config, 2000, 1), 2000},
		{"$JS.API.STREAM.UPDATE.T", fmt.Sprintf(config, 2000, 3), 6000},
		{"$JS.API.STREAM.PURGE.R3", "", 6000},
		{"$JS.API.STREAM.DELETE.T", "", 0},
	} {
		insist(t, nc, step.subject, step.body)
		await(t, func() error { return compareTotals(sites, step.reserved) })
	}
}

func compareTotals(sites []*site, wantReserved int64) error {
	type totals struct {
		Memory, Storage, Accounts int64
		Reserved                  int64 `json:"reserved_memory"`
		Groups                    int64 `json:"ha_assets"`
	}
	var reserved int64
	for i, s := range sites {
		var visited totals
		var varz struct{ JetStream struct{ Stats totals } }
		s.web.Read("/jsz", &visited)
		s.web.Read("/varz", &varz)
		if varz.JetStream.Stats != visited {
			return fmt.Errorf("n%d has %+v in /varz, and %+v in /jsz", i+1, varz.JetStream.Stats, visited)
		}
		reserved += visited.Reserved
	}
	if reserved != wantReserved {
		return fmt.Errorf("%d bytes are reserved, want %d", reserved, wantReserved)
	}
	return nil
}

func pagesConnectionsAcrossServers(t *testing.T, sites []*site, admin *browser) {
	var want []string
	for i, s := range sites {
		for j := range 20 {
			name := fmt.Sprintf("bulk-%d-%02d", i+1, j)
			nc := natsgo.Connect(t, s.URL("app:pw"), nats.Name(name), nats.Timeout(server.Patience))
			want = append(want, fmt.Sprintf("{n%d %s}", i+1, name))
			if name == "bulk-2-07" {
				natsgo.Subscribe(t, nc, "x")
			}
		}
	}
	type row struct{ Server, Name string }
	admin.eventually("cluster/servers", `"online":3`)
	first := decode[page[row]](admin.eventually("cluster/connections?search=BULK", `"total":60`))
	second := decode[page[row]](admin.eventually("cluster/connections?search=BULK&offset=50", `"total":60`))
	equal(t, "first page", len(first.Rows), 50)
	equal(t, "both pages", slices.Concat(first.Rows, second.Rows), want)
	sorted := decode[page[row]](admin.eventually("cluster/connections?search=bulk&sort=subs", `"total":60`))
	equal(t, "most subscriptions", []any{sorted.Rows[0], len(sorted.Rows), sorted.Total}, "[{n2 bulk-2-07} 50 60]")
}

func showsAndRollsBackTransforms(t *testing.T, nc *nats.Conn, admin, app *browser) {
	deployRule(t, nc, `{"when": "false", "drop": true}`)
	deployRule(t, nc, `{"when": "json.total < 0", "drop": true}`)
	nc.SetErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}) // the failure rejects a message
	natsgo.Publish(t, nc, "checked", `{"total": -1}`)
	natsgo.Publish(t, nc, "checked", "no JSON")
	admin.eventually("transforms", `"name":"check","owner":"SHOP"`, `"version":2`, `"dropped":1`, `"failed":1`)
	admin.eventually("transform?name=check&owner=SHOP", `"server":"n3"`, `"deployed":2`, `"history":[{"action":`)
	admin.get("transform?name=none").is(http.StatusNotFound)
	type row struct {
		Server  string
		Payload []byte
	}
	quarantine := decode[page[row]](admin.eventually("quarantine?name=check&owner=SHOP", `"total":1`))
	equal(t, "quarantine", quarantine.Rows, []row{{"n3", []byte("no JSON")}})

	equal(t, "tenant", app.session().Identity.Tenant, true)
	app.eventually("transforms", `"name":"check"`, `"quarantined":1`, `"dropped":1`, `"failed":1`)
	app.eventually("transform?name=check", `"server":"n3"`, `"failed":1`, `"version_failures":1`)
	quarantine = decode[page[row]](app.eventually("quarantine?name=check&owner=SHOP", `"total":1`, "not JSON"))
	equal(t, "the tenant's quarantine", quarantine.Rows, []row{{"n3", []byte("no JSON")}})
	app.get("quarantine?name=check&owner=OTHER").is(http.StatusForbidden)
	app.act("rollback", object{"transform": "check", "owner": "OTHER"}).is(http.StatusForbidden)
	await(t, func() error {
		return admin.act("rollback", object{"transform": "check", "owner": "SHOP", "version": 1}).check(http.StatusOK)
	})
	app.get("transform?name=check").ok(`"current":{"version":1`, `"action":"rollback"`, `"user":"admin"`)
	restored := app.eventually("transform?name=check", `"deployed":1`, `"failed":1`)
	equal(t, "failures of version 1", strings.Contains(string(restored.body), `"version_failures":1`), false)
}

func stepsDown(t *testing.T, admin, app *browser) {
	type leaders struct {
		Meta    string `json:"meta_leader"`
		Cluster struct{ Leader string }
	}
	for _, c := range []struct {
		user               *browser
		stream, path, text string
	}{
		{app, "R3", "stream?stream=R3", `"leader":"n`},
		{admin, "", "cluster/servers", `"meta_leader":"n`},
	} {
		await(t, func() error { // an election may restore the same leader
			before := decode[leaders](c.user.eventually(c.path, c.text))
			if err := c.user.act("step_down", object{"stream": c.stream}).check(http.StatusOK); err != nil {
				return err
			}
			if decode[leaders](c.user.eventually(c.path, c.text)) == before {
				return errors.New("the leader is the same")
			}
			return nil
		})
	}
	app.act("step_down", object{}).is(http.StatusForbidden)
}
