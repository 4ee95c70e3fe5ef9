package differential

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"

	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/server"
)

// await sends text and returns the messages that arrive, up to the first that contains end.
func (c *probeConn) await(end, format string, args ...any) (messages []string) {
	c.t.Helper()
	if _, err := fmt.Fprintf(c.conn, format, args...); err != nil {
		c.t.Fatal(err)
	}
	for {
		op := c.next()
		if op == "" || strings.HasPrefix(op, "-ERR") {
			c.t.Fatalf("got %q after %q", op, messages)
		}
		if hasOperation([]string{op}, "MSG") || hasOperation([]string{op}, "HMSG") {
			if messages = append(messages, op); strings.Contains(op, end) {
				return messages
			}
		}
	}
}

// ask publishes a request with the connection's inbox and returns the messages up to the first that contains end.
func (c *probeConn) ask(subject, body, end string) []string {
	c.t.Helper()
	return c.await(end, "PUB %s %s %d\r\n%s\r\n", subject, c.inbox(), len(body), body)
}

func (c *probeConn) inbox() string {
	return fmt.Sprint("inbox", c.conn.LocalAddr().(*net.TCPAddr).Port)
}

func loginWithInbox(t *testing.T, s *server.Server, user *realm.User, subscriptions string) *probeConn {
	t.Helper()
	c, ok := login(t, s.Addr(), user)
	if !ok || !c.accepts("SUB %s 1\r\n%s", c.inbox(), subscriptions) {
		t.Fatalf("cannot subscribe: %q", subscriptions)
	}
	return c
}

// fillStream creates the stream S with messages on s.one, s.secret and s.last.
func fillStream(c *probeConn) {
	c.t.Helper()
	c.ask("$JS.API.STREAM.CREATE.S",
		`{"name":"S","subjects":["s.*"],"storage":"memory","allow_direct":true}`, "did_create")
	for _, subject := range []string{"s.one", "s.secret", "s.last"} {
		c.ask(subject, "x", `"seq"`)
	}
}

func addConsumer(c *probeConn, name, settings string) {
	c.t.Helper()
	config := fmt.Sprintf(`{"stream_name":"S","config":{"durable_name":%q,"ack_policy":"explicit"%s}}`, name, settings)
	c.ask("$JS.API.CONSUMER.CREATE.S."+name, config, "num_pending")
}

func subjectsOf(messages []string) (subjects []string) {
	for _, m := range messages {
		subjects = append(subjects, strings.Fields(m)[1])
	}
	return subjects
}

func streamAccount(p *accessPlan) *realm.Account {
	a := p.account()
	a.Claims.Limits.MemoryStorage = -1
	return a
}

// onBoth runs a test against each server.
func onBoth(t *testing.T, servers pair[*server.Server], test func(*testing.T, *server.Server)) {
	t.Run("trellis", func(t *testing.T) { test(t, servers.trellis) })
	t.Run("reference", func(t *testing.T) { test(t, servers.reference) })
}

func TestSubscribeDenialsFilterConsumers(t *testing.T) {
	t.Parallel()
	p := newAccessPlan(t, realm.New(t))
	a := streamAccount(p)
	admin, denied := a.User(), a.User(func(u *jwt.UserClaims) { u.Sub.Deny.Add("s.secret", "t.secret q") })
	filtered, all := []string{"s.one", "s.last"}, []string{"s.one", "s.secret", "s.last"}
	onBoth(t, p.start("jetstream { store_dir: data }\n"), func(t *testing.T, s *server.Server) {
		owner := loginWithInbox(t, s, admin, "")
		fillStream(owner)
		// nats-server applies a deny list only after a subscription that overlaps it, and never to a get.
		otherwise, gotten := filtered, "403 Permissions Violation"
		if strings.HasSuffix(t.Name(), "/reference") {
			otherwise, gotten = all, "Nats-Subject: s.secret"
		}
		for i, test := range []struct {
			subscriptions string
			want          []string
		}{
			{"SUB s.* 2\r\n", filtered},
			{"SUB s.* 2\r\nUNSUB 2\r\n", filtered},
			{"SUB t.* 2\r\n", filtered},
			{"SUB t.secret r 2\r\n", filtered},
			{"SUB t.secret 2\r\nSUB u.* 3\r\n", otherwise},
			{"", otherwise},
		} {
			pull, push := fmt.Sprint("pull", i), fmt.Sprint("push", i)
			c := loginWithInbox(t, s, denied, test.subscriptions+"SUB "+push+" 9\r\n")
			addConsumer(owner, pull, "")
			got := subjectsOf(c.ask("$JS.API.CONSUMER.MSG.NEXT.S."+pull, `{"batch":3}`, "s.last"))
			if !slices.Equal(got, test.want) {
				t.Errorf("after %q: pulled %q, want %q", test.subscriptions, got, test.want)
			}
			if len(test.want) < len(all) { // the message is still there for a user who may read it
				owner.ask("$JS.API.CONSUMER.MSG.NEXT.S."+pull, `{"batch":1}`, "s.secret")
			}
			// Acknowledging one by one shows that a denied message does not stop a push consumer.
			addConsumer(owner, push, `,"max_ack_pending":2,"deliver_subject":"`+push+`"`)
			messages := c.await("s.one", "")
			messages = append(messages, c.await(test.want[1], "PUB %s 0\r\n\r\n", strings.Fields(messages[0])[3])...)
			if got := subjectsOf(messages); !slices.Equal(got, test.want[:2]) {
				t.Errorf("after %q: pushed %q, want %q", test.subscriptions, got, test.want[:2])
			}
		}
		loginWithInbox(t, s, denied, "SUB s.* 2\r\n").ask("$JS.API.DIRECT.GET.S.s.secret", "", gotten)
	})
}

func TestPullThroughChainedServiceImports(t *testing.T) {
	t.Parallel()
	p := newAccessPlan(t, realm.New(t))
	owner := streamAccount(p)
	var hops []*realm.Account
	from, subject := owner, "$JS.API.CONSUMER.MSG.NEXT.S.*"
	for i := range 3 {
		next, local := p.account(), fmt.Sprintf("hop%d.*", i)
		from.Claims.Exports.Add(
			&jwt.Export{Subject: jwt.Subject(subject), Type: jwt.Service, ResponseType: jwt.ResponseTypeStream},
			&jwt.Export{Subject: "$JS.ACK.>", Type: jwt.Service})
		next.Claims.Imports.Add(
			&jwt.Import{
				Account: from.Public, Type: jwt.Service,
				Subject: jwt.Subject(subject), LocalSubject: jwt.RenamingSubject(local),
			},
			&jwt.Import{Account: from.Public, Subject: "$JS.ACK.>", Type: jwt.Service})
		hops, from, subject = append(hops, next), next, local
	}
	onBoth(t, p.start("jetstream { store_dir: data }\n"), func(t *testing.T, s *server.Server) {
		c := loginWithInbox(t, s, owner.User(), "")
		fillStream(c)
		for i, hop := range hops {
			name := fmt.Sprint("C", i)
			addConsumer(c, name, "")
			puller := loginWithInbox(t, s, hop.User(), "")
			messages := puller.ask(fmt.Sprintf("hop%d.%s", i, name), `{"batch":4,"no_wait":true}`, "NATS/1.0 40")
			want := []string{"s.one", "s.secret", "s.last", puller.inbox()}
			if got := subjectsOf(messages); !slices.Equal(got, want) {
				t.Fatalf("through %d imports: pulled %q, want %q", i+1, got, want)
			}
			puller.ask(strings.Fields(messages[0])[3], "+ACK", "MSG inbox")
			info := c.ask("$JS.API.CONSUMER.INFO.S."+name, "", "num_pending")[0]
			if !strings.Contains(info, `"num_ack_pending":2`) {
				t.Errorf("through %d imports: after one acknowledgement %s", i+1, info)
			}
		}
	})
}
