//go:build integration

package auth

import (
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wire"
)

func TestAuthenticationTimeoutFollowsTheSettings(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const token = "authorization { token: t }\n"
		a := newAuthority(t)
		expect := func(t *testing.T, config string, timeout time.Duration) {
			t.Helper()
			s := startAt(t, nil, config)
			vnet.ExpectDuration(t, timeout, timeout+3*tick, func() {
				c := wire.Open(t, s.Addr())
				if c.Info()["tls_required"] == true {
					c.Secure(a.Client(nil))
				}
				c.ExpectFatal("Authentication Timeout")
			})
		}
		t.Run("spec 02 #66 default authorization timeout", func(t *testing.T) {
			expect(t, token, 2*time.Second)
			expect(t, token+a.block(t, ""), 3*time.Second)
			expect(t, token+a.block(t, "timeout: 3.5"), 4500*time.Millisecond)
			expect(t, "authorization { token: t, timeout: 0.5 }\n"+a.block(t, "timeout: 5"), 500*time.Millisecond)
			expect(t, "authorization { user: u, password: p, timeout: 1 }", time.Second)
		})
		t.Run("spec 03 #7 TLS extends the authentication timeout", func(t *testing.T) {
			expect(t, token+a.block(t, "timeout: 2.5"), 3500*time.Millisecond)
		})
	})
}
