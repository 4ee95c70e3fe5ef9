//go:build integration && unix

package auth

import (
	"encoding/base64"
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/wire"
)

// reload has the server go over to a configuration.
func reload(t *testing.T, s *server.Server, config string) {
	t.Helper()
	if line := s.Reload(config); line.Level != "INF" {
		t.Fatalf("not reloaded: %s", line.Text)
	}
}

func TestReload(t *testing.T) {
	t.Parallel()
	for _, line := range []struct {
		name string
		test func(*testing.T)
	}{
		{"spec 03 #73 changed default_permissions apply to live clients", func(t *testing.T) {
			config := func(defaults string) string {
				return "accounts { A { users: [ {user: joe, password: s}, {user: own, password: s, permissions: {subscribe: \">\"}} ], default_permissions: " + defaults + " } }\n" +
					"authorization { users: [ {user: ann, password: s} ], default_permissions: " + defaults + " }\n"
			}
			s := start(t, config(`{subscribe: ">"}`))
			var conns []*wire.Conn
			for _, user := range []string{"joe", "ann", "own"} {
				c := accepted(t, s, password(user, "s"))
				c.Send("SUB a 1\r\nSUB b q 2\r\n")
				c.Sync()
				conns = append(conns, c)
			}
			reload(t, s, config(`{subscribe: {deny: ["a", "b q"]}}`))
			for _, c := range conns[:2] {
				c.ExpectSet(
					wire.Err(`Permissions Violation for Subscription to "a" (sid "1")`),
					wire.Err(`Permissions Violation for Subscription to "b" using queue "q" (sid "2")`))
				c.Sync()
			}
			conns[2].Sync()
		}},
		{"spec 03 #78 lowered limit closes the newest connections", func(t *testing.T) {
			config := func(limit string) string {
				return "accounts { A { users: [ {user: joe, password: s} ], limits { max_connections: " + limit + " } }, B { users: [ {user: ann, password: s} ] } }\n"
			}
			s := start(t, config("-1"))
			var conns []*wire.Conn
			for range 4 {
				conns = append(conns, accepted(t, s, password("joe", "s")))
			}
			other := accepted(t, s, password("ann", "s"))
			reload(t, s, config("1"))
			for _, c := range conns[1:] {
				c.ExpectFatal("maximum account active connections exceeded")
			}
			conns[0].Sync()
			other.Sync()
		}},
		{"spec 03 #147 reload applies changed users and permissions", func(t *testing.T) {
			users := func(entries string) string { return "accounts { A { users: [ " + entries + " ] }, B {} }\n" }
			public, pair := newKey(t)
			s := start(t, users("{user: removed, password: s}, {user: changed, password: s}, {user: reduced, password: s}, {nkey: "+public+"}"))
			removed, changed, reduced := accepted(t, s, password("removed", "s")), accepted(t, s, password("changed", "s")), accepted(t, s, password("reduced", "s"))
			keyed := wire.Open(t, s.Addr())
			keyed.Send(wire.Login(signed(t, keyed, public, pair, base64.RawURLEncoding)))
			keyed.Sync()
			reduced.Send("SUB a 1\r\n")
			reduced.Sync()
			reload(t, s, users("{user: changed, password: other}, {user: reduced, password: s, permissions: {subscribe: b}}"))
			removed.ExpectClosed()
			keyed.ExpectClosed()
			changed.ExpectFatal(notAuthorized)
			reduced.Expect(wire.Err(`Permissions Violation for Subscription to "a" (sid "1")`))
			reduced.Sync()
		}},
		{"spec 03 #148 reload adds accounts without dropping clients", func(t *testing.T) {
			const account = "A { users: [ {user: joe, password: s} ] "
			s := start(t, "accounts { "+account+"} }\n")
			c := accepted(t, s, password("joe", "s"))
			c.Send("SUB a 1\r\nSUB mapped 2\r\n")
			c.Sync()
			reload(t, s, "accounts { "+account+", mappings: {from: mapped} }, B { users: [ {user: ann, password: s} ] } }\n")
			accepted(t, s, password("ann", "s"))
			c.Send(wire.Pub("a", "x"), wire.Pub("from", "y"))
			c.Expect(wire.Msg("a", "1", "x"), wire.Msg("mapped", "2", "y"))
		}},
	} {
		t.Run(line.name, func(t *testing.T) {
			t.Parallel()
			line.test(t)
		})
	}
}
