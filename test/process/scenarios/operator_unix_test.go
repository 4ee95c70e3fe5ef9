//go:build integration && unix

package scenarios

import (
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/accounts"
	"github.com/trellismq/trellis/test/kit/howto"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/wire"
)

// What nsc writes into its folder is written by the test.
func TestOperator(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	t.Run("spec 10 scenario 13 operator with an account server", func(t *testing.T) {
		doc := howto.Follow(t, 13)
		inBothForms(t, doc, operated)
		inProcesses(t, doc, []string{"jwt"}, operated) // modules have no network
	})
}

func operated(t *testing.T, d *howto.Dir) {
	r := realm.New(t)
	folder := r.NSC(d.Path)
	d.Relocate("/var/lib/nsc/stores/SHOP/SHOP.jwt", filepath.Join(folder, "realm.jwt"))
	d.Relocate("/var/lib/nsc/stores/SHOP", folder)
	d.Relocate("/var/lib/nsc/creds/SHOP/SYS/sys.creds", r.System.User().Credentials(d.Path))
	d.Relocate("/etc/trellis/", "")
	d.Env = []string{"ACCOUNT=" + r.System.Public}
	accountServer := func(selector string) *accounts.Server {
		args := d.Args(selector)
		if args[0] != "account-server" {
			t.Fatalf("the command is %s", args[0])
		}
		return accounts.Start(t, d.Path, args[1:]...)
	}
	store := accountServer("-hp localhost:9090")
	serves(t, store, r)
	d.Run("curl")

	systemAccount := ""
	if d.Edit != nil { // the documented file leaves it to the operator's JWT
		systemAccount = "system_account: " + r.System.Public + "\n"
	}
	s := d.Start("url.conf", d.Replace("resolver:", systemAccount+"resolver:"))
	refuses(t, s, wire.Login())
	admin := natsgo.Connect(t, s.URL(""), r.System.User().Option())
	e, _ := everything(t, admin)
	observes(t, s, r, e, admin)

	app := r.Account("APP")
	r.Edit(folder, app)
	store.Expect("/jwt/v1/accounts/"+app.Public, http.StatusOK, app.JWT())
	first := show(t, s, app.User())
	first.Send(wire.Pub("of.app", "x"))
	first.Sync()
	natsgo.Publish(t, admin, "of.sys", "x")
	awaitMessage(t, e, "of.sys", "of.app")

	store.Stop()
	store = accountServer("-nats")
	store.WaitFor("Connected to NATS")
	update := "$SYS.ACCOUNT." + app.Public + ".CLAIMS.UPDATE"
	app.Claims.Limits.Conn = 1
	r.Edit(folder, app)
	if m := awaitMessage(t, e, update, "of.app"); string(m.Data) != app.JWT() {
		t.Errorf("published %s", m.Data)
	}
	show(t, s, app.User()).ExpectFatal("maximum account active connections exceeded")
	first.Sync()

	rejects(t, s, admin, r, app)
	d.Run("trellis request")
	store.Stop()
	s.Stop()
	d.Fails("is down")
}

// serves looks at the account server as a person does, with curl.
func serves(t *testing.T, store *accounts.Server, r *realm.Realm) {
	t.Helper()
	page := "/jwt/v1/accounts/" + r.System.Public
	if got := store.Get("/jwt/v1/accounts/"); got.Status != http.StatusOK || got.Body != "" {
		t.Errorf("the base: %+v", got)
	}
	if got := store.Get(page); got.Body != r.System.JWT() || got.Header.Get("Content-Type") != "application/jwt" || got.Header.Get("Etag") == "" {
		t.Errorf("the account: %+v", got)
	}
	if got := store.Get(page + "?decode=true"); !strings.Contains(got.Body, `"name": "SYS"`) {
		t.Errorf("readable: %s", got.Body)
	}
	if got := store.Get("/jwt/v1/operator"); got.Body != r.JWT {
		t.Errorf("the operator: %+v", got)
	}
	if got := store.Post(page, r.System.JWT()); got.Status != http.StatusMethodNotAllowed {
		t.Errorf("POST: %d", got.Status)
	}
	if got := store.Get("/jwt/v1/accounts/" + r.Public); got.Status != http.StatusNotFound || got.Body != "no matching account JWT\n" {
		t.Errorf("an unknown account: %+v", got)
	}
}

// observes is what a user of the system account sees of another that publishes once.
func observes(t *testing.T, s *server.Server, r *realm.Realm, e <-chan *nats.Msg, admin *nats.Conn) {
	t.Helper()
	user := r.System.User()
	publisher := natsgo.Connect(t, s.URL(""), user.Option())
	account := "$SYS.ACCOUNT." + r.System.Public
	if d := read(t, awaitMessage(t, e, account+".CONNECT", "none")); d.Client.User != user.Public {
		t.Errorf("the beginning: %+v", d)
	}
	natsgo.Publish(t, publisher, "foo", "bar")
	natsgo.Flush(t, publisher)
	awaitMessage(t, e, "foo", "none")
	gone := natsgo.Subscribe(t, admin, account+".SERVER.CONNS")
	publisher.Close()
	d := read(t, awaitMessage(t, e, account+".DISCONNECT", "none"))
	if d.Client.User != user.Public || d.Client.Start == "" || d.Client.Stop == "" || d.Sent != (traffic{1, 3}) || d.Reason != "Client Closed" {
		t.Errorf("the end: %+v", d)
	}
	if m, err := gone.NextMsg(natsgo.Patience); err != nil || read(t, m).Conns != 1 {
		t.Errorf("connections after the end: %v, %v", m, err)
	}
	if err := gone.Unsubscribe(); err != nil {
		t.Fatal(err)
	}
	for _, subject := range []string{"$SYS.REQ.SERVER.PING", "$SYS.REQ.SERVER." + admin.ConnectedServerId() + ".STATSZ"} {
		m, err := admin.Request(subject, nil, natsgo.Patience)
		if err != nil {
			t.Fatalf("%s: %v", subject, err)
		}
		if d := read(t, m); d.Server.ID != admin.ConnectedServerId() || d.Statsz == nil {
			t.Errorf("%s: %s", subject, m.Data)
		}
	}
}

// rejects publishes JWTs that are not the account's, or not the operator's.
func rejects(t *testing.T, s *server.Server, admin *nats.Conn, r *realm.Realm, app *realm.Account) {
	t.Helper()
	update := "$SYS.ACCOUNT." + app.Public + ".CLAIMS.UPDATE"
	foreign := *app.Claims
	foreign.Limits.Conn = 10
	for _, token := range []string{r.System.JWT(), realm.Encode(t, &foreign, realm.New(t).Key)} {
		m, err := admin.Request(update, []byte(token), natsgo.Patience)
		if err != nil || !strings.Contains(string(m.Data), "jwt update resulted in error - ") {
			t.Errorf("%v, %s", err, m.Data)
		}
		natsgo.Publish(t, admin, update, token)
	}
	s.WaitFor("jwt update resulted in error")
	show(t, s, app.User()).ExpectFatal("maximum account active connections exceeded")
}
