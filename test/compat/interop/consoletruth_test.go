//go:build integration

package interop

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/sdk/conformance/dbserver"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testdb"
)

// node/console-truth.mjs has the checks.
func TestConsoleSaysWhatHappensInChromium(t *testing.T) {
	chromium := installPlaywright(t)
	s := &loginSite{consoleSite: &consoleSite{
		t: t, options: map[string]server.Options{}, servers: map[string]*server.Server{}, urls: map[string]string{},
	}}
	script := filepath.Join(t.TempDir(), "cents.js")
	s.must(os.WriteFile(script, []byte(`export default (msg, ctx) => {
		const { total } = msg.json();
		if (total < 0) return ctx.reject("a negative total");
		ctx.publish("audit.orders", "seen");
		return { subject: "orders.cents", json: { total: total * 100 } };
	}`), 0o600))
	database := testdb.Start(t, dbserver.Postgres)
	silent, err := net.Listen("tcp", "127.0.0.1:0") // it accepts connections in the kernel, and never responds
	s.must(err)
	defer silent.Close()
	const sqlLogin = `{driver: sql, timeout: "1s", config {database: postgres, dsn: %q, query: "%s"}}`
	const query = "SELECT 'x' AS password_hash WHERE :user = 'unknown'"
	s.addServer("n1", "", fmt.Sprintf(`
		jetstream { store_dir: store }
		system_account: SYS
		accounts {
			SYS { users: [{user: admin, password: pw}] }
			SHOP { jetstream: enabled, users: [{user: app, password: pw}], mappings { checkout: orders.new } }
		}
		auth: [{driver: userpass}, `+sqlLogin+`]
		transforms: [{name: cents, script: %q, on: publish, subjects: "orders.>", emit: "orders.>"
			grants {publish: "audit.>"}}]`, database.DSN, query, script))
	s.addServer("hanging", "", fmt.Sprintf(`
		system_account: SYS
		accounts { SYS { users: [{user: admin, password: pw}] } }
		auth: [{driver: userpass}, `+sqlLogin+`]`, "postgres://u@"+silent.Addr().String()+"/db", query))
	s.app = s.connectAs("n1", "shop")
	objects := s.addTruthData()
	runConsoleScript(t, "console-truth.mjs", chromium, s.urls, func(command, argument string) {
		switch command {
		case "publish":
			for range 100 {
				natsgo.Publish(t, s.app, "orders.new", `{"total":`+argument+`}`)
			}
		case "delete":
			s.must(objects.Delete(t.Context(), argument))
		case "stop":
			database.Stop()
		case "login":
			for _, user := range []string{"ann", "bob"} {
				_, err := nats.Connect(s.servers[argument].URL(user+":pw"), nats.Timeout(server.Patience))
				if err == nil {
					t.Errorf("%s has logged in", user)
				}
			}
		}
	})
}

func (s *loginSite) addTruthData() jetstream.ObjectStore {
	ctx := s.t.Context()
	js, err := jetstream.New(s.app, jetstream.WithDefaultTimeout(server.Patience))
	s.must(err)
	for name, subject := range map[string]string{"ORDERS": "orders.>", "JOBS": "jobs.>", "DEAD": "dead.>"} {
		_, err = js.CreateStream(ctx, jetstream.StreamConfig{Name: name, Subjects: []string{subject}})
		s.must(err)
	}
	for _, stream := range []string{"ORDERS", "JOBS"} {
		for id := range 2 {
			subject := strings.ToLower(stream) + ".new"
			_, err = js.Publish(ctx, subject, []byte(`{"total":5}`), jetstream.WithMsgID(fmt.Sprint(id)))
			s.must(err)
		}
		s.addStuckConsumer(stream, "worker", "declined", 0)
	}
	for range 2000 {
		s.must(s.app.Publish("orders.new", []byte(`{"total":1}`)))
	}
	kv, err := js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "settings", History: 3})
	s.must(err)
	for _, key := range []string{"a", "b", "c", "c"} {
		_, err = kv.PutString(ctx, key, "confidential")
		s.must(err)
	}
	s.must(kv.Delete(ctx, "c"))
	objects, err := js.CreateObjectStore(ctx, jetstream.ObjectStoreConfig{Bucket: "files"})
	s.must(err)
	_, err = objects.PutString(ctx, "report", "text")
	s.must(err)
	return objects
}
