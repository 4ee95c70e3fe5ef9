//go:build integration

package auth

import (
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
	"github.com/trellismq/trellis/test/kit/wire"
)

// What monitoring says of a login that was refused.
func TestReasonOfRefusal(t *testing.T) {
	t.Parallel()
	t.Run("spec 03 #12 connz shows the authentication failure", func(t *testing.T) {
		t.Parallel()
		s := server.Start(t, server.Options{Config: "authorization { user: u, password: p }", Args: web.AnyPort})
		for _, credentials := range []string{`"user":"u","pass":"wrong"`, `"name":"nobody"`, `"user":"v","pass":"p"`} {
			c := wire.Open(t, s.Addr())
			c.Send(wire.Login(credentials))
			c.ExpectFatal("Authorization Violation")
		}
		z := web.Of(s, t).Until("/connz?state=closed", func(z web.Object) bool { return web.Number(t, z, "total") == 3 })
		for _, c := range web.List(t, z, "connections") {
			if c["reason"] != "Authentication Failure" {
				t.Errorf("reason %v", c["reason"])
			}
		}
	})
}
