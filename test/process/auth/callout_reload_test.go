//go:build integration && unix

package auth

import (
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"

	"github.com/trellismq/trellis/test/kit/wire"
)

// A reload while the service is being asked neither lets the connection in nor has to wait for it.
// Whoever the service let in before is judged by it again.
func TestCalloutReload(t *testing.T) {
	t.Parallel()
	c := startCallout(t, "", func(c *callout) { c.silent = true })
	config := calloutConfig(publicKey(t, c.issuer), "")
	waiting := wire.Open(t, c.Addr())
	waiting.Send(wire.Login(password("nobody", "s")))
	c.asks()
	reload(t, c.Server, strings.Replace(config, "user: local, password: s", "user: local, password: other", 1))
	waiting.ExpectFatal(notAuthorized)
	c.change(func() { c.silent = false })
	conn := accepted(t, c.Server, password("nobody", "s"))
	c.asks()
	c.change(func() { c.user = func(u *jwt.UserClaims) { u.Sub.Deny.Add("a") } })
	conn.Send("SUB a 1\r\n")
	conn.Sync()
	reload(t, c.Server, config)
	c.asks()
	conn.Expect(wire.Err(`Permissions Violation for Subscription to "a" (sid "1")`))
	c.change(func() { c.response = func(r *jwt.AuthorizationResponseClaims) { r.Jwt, r.Error = "", "not any more" } })
	reload(t, c.Server, strings.Replace(config, "user: stranger, password: s", "user: stranger, password: other", 1))
	conn.ExpectFatal(notAuthorized)
}
