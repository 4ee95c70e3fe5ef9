//go:build integration

package scenarios

import (
	"regexp"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/howto"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/wire"
)

// rights is a row of the table that each user tries.
type rights struct {
	password                                     string
	publish, notPublish, subscribe, notSubscribe []string
}

var rightsOf = map[string]rights{
	"joe": {password: "foo", publish: []string{"req.foo", "SANDBOX", "any.thing"}, subscribe: []string{">", "req.*", "any.thing"}},
	"alice": {password: "bar", publish: []string{"req.foo", "req.bar"}, notPublish: []string{"req.baz", "_INBOX.x"},
		subscribe: []string{"_INBOX.>", "_INBOX.a.*"}, notSubscribe: []string{"req.foo", ">"}},
	"bob": {password: "abcdefghijklmnopqrstuvwxyz0123456789", publish: []string{"_INBOX.x.y"}, notPublish: []string{"req.foo"},
		subscribe: []string{"req.foo", "req.bar"}, notSubscribe: []string{"_INBOX.>", "req.*"}},
	"charlie": {password: "bar", publish: []string{"SANDBOX.a"}, notPublish: []string{"SANDBOX.a.b", "SANDBOX"},
		subscribe: []string{"PUBLIC.a.b", "_INBOX.>"}, notSubscribe: []string{"PUBLIC", "SANDBOX.a"}},
}

func TestSubjectPermissions(t *testing.T) {
	t.Parallel()
	t.Run("spec 10 scenario 5 subject permissions of four users", func(t *testing.T) {
		everywhere(t, howto.Follow(t, 5), []string{"userpass"}, func(t *testing.T, d *howto.Dir) {
			s := d.Start("perms.conf")
			joe := admits(t, s, login("joe", "foo"))
			joe.Send("SUB > 1\r\n")
			joe.Sync()
			for user, row := range rightsOf {
				t.Run(user, func(t *testing.T) { tryRights(t, s, joe, user, row) })
			}
			d.Run("-user charlie")
			alice, bob := natsgo.Connect(t, s.URL("alice:bar")), natsgo.Connect(t, s.URL("bob:"+rightsOf["bob"].password))
			if _, err := bob.Subscribe("req.foo", func(m *nats.Msg) {
				if err := m.Respond([]byte("answer to " + string(m.Data))); err != nil {
					t.Error(err)
				}
			}); err != nil {
				t.Fatal(err)
			}
			natsgo.Flush(t, bob)
			if reply, err := alice.Request("req.foo", []byte("alice"), natsgo.Patience); err != nil || string(reply.Data) != "answer to alice" {
				t.Errorf("alice got %v, %v", reply, err)
			}
			charlie, sees := admits(t, s, login("charlie", "bar")), admits(t, s, login("joe", "foo"))
			sees.Send("SUB > 1\r\n")
			sees.Sync()
			wider := d.Server("perms.conf", d.Replace("SANDBOX.*", "SANDBOX.>"))
			if line := s.Reload(wider.Config); line.Level != "INF" {
				t.Fatal(line.Raw)
			}
			charlie.Send(wire.Pub("SANDBOX.a.b", "charlie"))
			sees.Expect(wire.Msg("SANDBOX.a.b", "1", "charlie"))
		})
	})
}

// tryRights goes through a row; joe, who sees everything, gets what is allowed and nothing else.
func tryRights(t *testing.T, s *server.Server, joe *wire.Conn, user string, row rights) {
	c := admits(t, s, login(user, row.password))
	for _, subject := range row.notPublish {
		c.Send(wire.Pub(subject, "no"))
		c.ExpectErr(`Permissions Violation for Publish to "` + subject + `"`)
		violation(t, s, `Publish Violation - Subject "`+subject+`"`)
	}
	for _, subject := range row.notSubscribe {
		c.Send("SUB ", subject, " 9\r\n")
		c.ExpectErr(`Permissions Violation for Subscription to "` + subject + `"`)
		violation(t, s, `Subscription Violation - Subject "`+subject+`", SID 9`)
	}
	for _, subject := range row.publish {
		c.Send(wire.Pub(subject, user))
		joe.Expect(wire.Msg(subject, "1", user))
	}
	for _, subject := range row.subscribe {
		c.Send("SUB ", subject, " 1\r\n")
		c.Sync()
		c.Send("UNSUB 1\r\n")
	}
	c.Sync()
}

// violation expects the line with the prefix of a client connection.
func violation(t *testing.T, s *server.Server, text string) {
	t.Helper()
	line := s.WaitFor(text)
	if line.Level != "ERR" || !regexp.MustCompile(`^127\.0\.0\.1:\d+ - cid:\d+ - `).MatchString(line.Text) {
		t.Errorf("the log has %q", line.Raw)
	}
}
