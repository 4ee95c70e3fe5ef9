//go:build integration && unix

package scenarios

import (
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/howto"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/wire"
)

// The files are those that nsc generates; what nsc sends is sent by a client.
func TestResolvers(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	t.Run("spec 10 scenario 14 memory and directory resolvers", func(t *testing.T) {
		doc := howto.Follow(t, 14)
		for name, test := range map[string]trial{"memory": memoryResolver, "directory": directoryResolver} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				test.with(t, "as documented", doc, nil)
				asPlugins(t, doc, []string{"jwt"}, test)
			})
		}
		t.Run("without the system account", func(t *testing.T) {
			r := realm.New(t)
			s := server.Launch(t, server.Options{Config: r.Config("MEMORY", r.Account("A"))})
			if code := s.Wait(); code != 1 || !strings.Contains(s.Stderr(), "error resolving system account: account missing") {
				t.Errorf("exit code %d:\n%s", code, s.Stderr())
			}
		})
	})
}

// show logs a user in and returns the connection, ready or refused.
func show(t *testing.T, s *server.Server, u *realm.User) *wire.Conn {
	t.Helper()
	c := wire.Open(t, s.Addr())
	c.Send(wire.Login(u.Members(c)))
	return c
}

// generate writes a configuration to the file that the documented nsc command names.
func generate(d *howto.Dir, selector, config string) {
	d.Relocate("/etc/trellis/", "")
	args := d.Args(selector)
	d.Write(args[slices.Index(args, "--config-file")+1], config)
}

func memoryResolver(t *testing.T, d *howto.Dir) {
	r := realm.New(t)
	a, b := r.Account("A"), r.Account("B")
	generate(d, "--mem-resolver", r.Memory(a, b))
	s := d.Start("memory.conf")
	s.WaitFor("Trusted Operators")
	s.WaitFor(r.System.Public)
	listener := natsgo.Connect(t, s.URL(""), a.User().Option())
	sub := natsgo.Subscribe(t, listener, ">")
	other, same := natsgo.Connect(t, s.URL(""), b.User().Option()), natsgo.Connect(t, s.URL(""), a.User().Option())
	natsgo.Publish(t, other, "x", "of B")
	natsgo.Flush(t, other)
	natsgo.Publish(t, same, "y", "of A")
	natsgo.Expect(t, sub, "y", "of A")

	user := b.User()
	live := show(t, s, user)
	live.Sync()
	generate(d, "--mem-resolver", r.Memory(a))
	changed := d.Server("memory.conf")
	d.Write(changed.File, changed.Config)
	d.Run("--signal reload")
	s.WaitForAt("INF", "Reloaded server configuration")
	live.ExpectFatal(notAuthorized)
	show(t, s, user).ExpectFatal(notAuthorized)
}

func directoryResolver(t *testing.T, d *howto.Dir) {
	r := realm.New(t)
	a, b := r.Account("A"), r.Account("B")
	const resolver = "{ type: full, dir: './jwt', allow_delete: false, interval: '2m', timeout: '1.9s' }"
	generate(d, "--nats-resolver", r.Config(resolver, r.System))
	options := d.Server("full.conf")
	s := server.Start(t, options)
	admin := natsgo.Connect(t, s.URL(""), r.System.User().Option())
	push := func(account *realm.Account) {
		t.Helper()
		m, err := admin.Request("$SYS.REQ.CLAIMS.UPDATE", []byte(account.JWT()), natsgo.Patience)
		if err != nil || !strings.Contains(string(m.Data), `"message":"jwt updated"`) {
			t.Fatalf("%v, %s", err, m.Data)
		}
	}
	push(a)
	push(b)
	first, second, revoked := show(t, s, a.User()), show(t, s, a.User()), b.User()
	live := show(t, s, revoked)
	for _, c := range []*wire.Conn{first, second, live} {
		c.Sync()
	}
	a.Claims.Limits.Conn = 1
	push(a)
	second.ExpectFatal("maximum account active connections exceeded")
	b.Claims.Revoke(revoked.Public)
	push(b)
	live.ExpectFatal("User Authentication Revoked")
	first.Sync()

	admin.Close()
	s.Stop()
	s = server.Start(t, options)
	show(t, s, a.User()).Sync()
	show(t, s, revoked).ExpectFatal(notAuthorized)
	show(t, s, b.User(func(u *jwt.UserClaims) { u.BearerToken = true })).Sync()
	admin = natsgo.Connect(t, s.URL(""), r.System.User().Option())
	inbox := nats.NewInbox()
	pulled := natsgo.Subscribe(t, admin, inbox)
	if err := admin.PublishRequest("$SYS.REQ.CLAIMS.PACK", inbox, nil); err != nil {
		t.Fatal(err)
	}
	documents := make(map[string]string)
	for {
		m, err := pulled.NextMsg(natsgo.Patience)
		if err != nil {
			t.Fatal(err)
		}
		if len(m.Data) == 0 {
			break
		}
		account, document, _ := strings.Cut(string(m.Data), "|")
		documents[account] = document
	}
	for _, account := range []*realm.Account{a, b, r.System} {
		if documents[account.Public] != account.JWT() {
			t.Errorf("pulled %q for %s", documents[account.Public], account.Claims.Name)
		}
	}
}
