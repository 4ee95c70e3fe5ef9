//go:build integration

package console

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/s3test"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
)

const serversWithStores = "cluster/servers?stores=true"

type storeProblem struct{ Store, Summary, Advice string }

// storesRow is a server with its stores.
type storesRow struct {
	Server   struct{ Name string }
	Stores   []struct{ Name, Driver, State string }
	Problems []storeProblem `json:"store_problems"`
	Warning  string         `json:"store_warning"`
}

// storesByServer waits until a number of servers are online, and returns their rows.
func storesByServer(admin *browser, online int) map[string]storesRow {
	r := admin.eventually(serversWithStores, fmt.Sprintf(`"online":%d`, online))
	rows := make(map[string]storesRow)
	for _, row := range decode[page[storesRow]](r).Rows {
		rows[row.Server.Name] = row
	}
	return rows
}

// startPair starts n1 and n2 with JetStream in one cluster, and returns the block with which others join it. The
// program of n2 is the one under test if it is empty.
func startPair(t *testing.T, program string) (n1 *site, join string) {
	routes := []string{freeport.Addr(t), freeport.Addr(t)}
	cluster := func(listen string) string {
		return fmt.Sprintf(`cluster { name: C, listen: %q, routes: ["nats://%s", "nats://%s"] }`,
			listen, routes[0], routes[1])
	}
	n1 = start(t, accounts("")+loginOn+"\nserver_name: n1\n"+cluster(routes[0]))
	server.Start(t, server.Options{Program: program, Args: web.AnyPort, Config: accounts("") + `
		server_name: n2
		storage { second { driver: file, dir: second } }
		` + cluster(routes[1])})
	return n1, cluster("127.0.0.1:-1")
}

func TestSystemAccountSeesTheStoresOfEachServer(t *testing.T) {
	t.Parallel()
	n1, join := startPair(t, "")
	start(t, accountsWith("", "")+"server_name: plain\n"+join)
	admin := n1.login("admin")

	rows := storesByServer(admin, 3)
	equal(t, "stores of n1", fmt.Sprint(rows["n1"].Stores), "[{default file online} {memory memory online}]")
	equal(t, "stores of n2", fmt.Sprint(rows["n2"].Stores), "[{memory memory online} {second file online}]")
	equal(t, "stores without JetStream", len(rows["plain"].Stores), 0)
	for name, row := range rows {
		equal(t, "problems of "+name, len(row.Problems), 0)
		equal(t, "warning of "+name, row.Warning, "")
	}
	for _, row := range decode[page[storesRow]](admin.get("cluster/servers").ok()).Rows {
		equal(t, "stores that were not asked for", len(row.Stores), 0)
	}
}

func TestOrdinaryAccountCannotAskForStores(t *testing.T) {
	t.Parallel()
	s := start(t, accounts(""))
	app, admin := s.client("app"), s.client("admin")
	for _, target := range []string{"PING", app.ConnectedServerId()} {
		subject := "$SYS.REQ.SERVER." + target + ".STOREZ"
		_, err := admin.Request(subject, nil, server.Patience)
		must(t, err)
		if _, err := app.Request(subject, nil, server.Patience); !errors.Is(err, nats.ErrNoResponders) {
			t.Errorf("%s in an ordinary account: %v", subject, err)
		}
	}
}

func TestStoresAreListedForAUserWhoMayNotAskForADiagnosis(t *testing.T) {
	t.Parallel()
	s := start(t, patient+loginOn+`
		server_name: n1
		jetstream { store_dir: store }
		system_account: SYS
		accounts { SYS { users: [
			{user: admin, password: pw, permissions: {publish: {deny: "$SYS.REQ.SERVER.*.DOCTOR.>"}}}
		] } }`)
	s.login("admin").get(serversWithStores).
		ok(`"driver":"file"`, "The stores were not checked: ", "Permissions Violation")
}

func TestStoreInTroubleHasTheAdviceOfDoctor(t *testing.T) {
	t.Parallel()
	bucket := s3test.NewFake(t)
	s := start(t, accounts("")+loginOn+`storage { main {
		driver: tiered, keep_local: 1KB, object_size: 1KB
		local { driver: file, dir: main }
		objects { driver: s3, `+s3test.Settings(bucket.URL)+` }
	} }`)
	admin, nc := s.login("admin"), s.client("app")
	addStream(t, nc, "S", `"subjects": ["s"]`)
	bucket.Fail(s3test.Disconnect)
	var problems []storeProblem
	await(t, func() error {
		for range 100 {
			request(t, nc, "s", rand.Text())
		}
		problems = decode[page[storesRow]](admin.get(serversWithStores).ok()).Rows[0].Problems
		if len(problems) != 1 {
			return fmt.Errorf("the problems are %v", problems)
		}
		return nil
	})

	out, _ := server.Command(t, server.Binary(t), "doctor", "--json", "--server", s.URL("admin:pw")).Output() // exit 1
	var result struct {
		Findings []struct{ Name, Advice string }
	}
	must(t, json.Unmarshal(out, &result))
	advice := make(map[string]string)
	for _, f := range result.Findings {
		advice[f.Name] = f.Advice
	}
	equal(t, "store", problems[0].Store, "main")
	equal(t, "advice", problems[0].Advice, advice["store:main"])
	admin.get(serversWithStores).ok("waits for its object store", "Check the object store")
}
