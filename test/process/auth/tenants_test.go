//go:build integration

package auth

import (
	"database/sql"
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
)

func TestOneRowAddsACustomerAndItsDeletionClosesHer(t *testing.T) {
	t.Parallel()
	file := filepath.ToSlash(filepath.Join(t.TempDir(), "shop.db"))
	db, err := sql.Open("sqlite", file+"?_pragma=busy_timeout(30000)")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	execute := func(statement string) {
		t.Helper()
		if _, err := db.Exec(statement); err != nil {
			t.Fatal(err)
		}
	}
	const guide = "docs/guides/auth/tenants.md"
	statements := strings.Split(documented(t, guide, "CREATE TABLE"), `"`)
	execute(statements[1])
	config := strings.NewReplacer("shop.db", `"`+file+`"`, `"1m"`, `"1s"`, "$BILLING_PASSWORD", "b").
		Replace(documented(t, guide, "account_templates"))
	s := startProgram(t, config+"admin_socket: admin\nauthorization { timeout: 30 }\n")
	run := func(wantOK bool, want string, args ...string) {
		t.Helper()
		output, ok := runIn(t, s.Path(""), "", append(args, "-c", "server.conf")...)
		if ok != wantOK || !strings.Contains(output, want) {
			t.Fatalf("%v: success is %v, and the output\n%s\nwant %v and %q", args, ok, output, wantOK, want)
		}
	}

	refused(t, s, `"auth_token":"s3cret"`)
	execute(statements[3])
	run(true, "asking the running server", "auth", "test", "--token", "s3cret")
	ann := natsgo.Connect(t, s.URL(""), nats.Token("s3cret"), nats.NoReconnect())
	orders := natsgo.Subscribe(t, natsgo.Connect(t, s.URL("billing:b")), "orders.>")
	natsgo.Publish(t, ann, "orders.new", "tea")
	natsgo.Expect(t, orders, "orders.c-ann.new", "tea")
	if _, err := ann.Request("$JS.API.STREAM.CREATE.S", []byte(`{"name":"S"}`), server.Patience); err != nil {
		t.Fatal(err)
	}

	execute("DELETE FROM sessions")
	poll.Until(t, func() error {
		if !ann.IsClosed() {
			return errors.New("she is still connected")
		}
		return nil
	})
	s.Stop()
	run(true, "", "store", "export", "--account", "c-ann", "--stream", "S", "--out", "saved")
	run(false, "not enabled for account", "store", "import", "--account", "ann", "--from", "saved")
	run(true, "", "store", "import", "--account", "c-bob", "--from", "saved")
}

func TestCalloutAssignsATemplateOnlyIfItsEntryListsThePattern(t *testing.T) {
	t.Parallel()
	c := startCallout(t, "", func(c *callout) { c.user = func(u *jwt.UserClaims) { u.Audience = "c-ann" } })
	config := calloutConfig(publicKey(t, c.issuer), "") + `account_templates { customer { match: "c-*" } }` + "\n"
	for _, chain := range []string{"", "auth: [{ driver: userpass }, { driver: callout }]"} {
		c.Reload(config + chain)
		refused(t, c.Server, password("ann", "p"))
	}
	c.Reload(config + `auth: [{ driver: userpass }, { driver: callout, accounts: ["c-*"] }]`)
	if name, _ := account(t, c.Server, password("ann", "p")); name != "c-ann" {
		t.Errorf("she is in the account %q", name)
	}
}
