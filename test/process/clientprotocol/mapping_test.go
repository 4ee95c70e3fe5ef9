//go:build integration

package clientprotocol

import (
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/wire"
)

func TestMappedSubjects(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{Config: `
		accounts { A {
			mappings { "in.*": "out.$1" }
			users: [ { user: a, password: p, permissions: { publish: "out.allowed", subscribe: ">" } } ]
		} }`})
	t.Run("spec 01 #97 503 names the mapped subject", func(t *testing.T) {
		c := wire.Ready(t, s.Addr(), `"user":"a","pass":"p"`, `"headers":true`, `"no_responders":true`)
		c.Send("SUB inbox 1\r\n", wire.PubReply("in.allowed", "inbox", "x"))
		c.Expect(wire.NoResponders("out.allowed", "inbox", "1"))
	})
	t.Run("spec 01 #106 permissions apply to the mapped subject", func(t *testing.T) {
		c := wire.Ready(t, s.Addr(), `"user":"a","pass":"p"`)
		c.Send("SUB out.* 1\r\n", wire.Pub("in.allowed", "x"))
		c.Expect(wire.Msg("out.allowed", "1", "x"))
		c.Send(wire.Pub("in.refused", "x"))
		c.ExpectErr(`Permissions Violation for Publish to "out.refused"`)
	})
}
