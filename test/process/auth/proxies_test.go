//go:build integration

package auth

import (
	"encoding/base64"
	"fmt"
	"testing"

	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/wire"
)

// through connects by way of a proxy: it signs the nonce, in this encoding.
func through(t *testing.T, s *server.Server, proxy realm.Key, encoding *base64.Encoding, members ...string) *wire.Conn {
	t.Helper()
	c := wire.Open(t, s.Addr())
	nonce, _ := c.Info()["nonce"].(string)
	if len(nonce) != 15 {
		t.Errorf("nonce is %q", nonce)
	}
	signature, err := proxy.Sign([]byte(nonce))
	if err != nil {
		t.Fatal(err)
	}
	c.Send(wire.Login(append(members, fmt.Sprintf(`"proxy_sig":%q`, encoding.EncodeToString(signature)))...), "PING\r\n")
	return c
}

func TestTrustedProxies(t *testing.T) {
	t.Parallel()
	listed, unlisted := realm.NewKey(t, nkeys.CreateServer), realm.NewKey(t, nkeys.CreateServer)
	trusted := "debug: true\nproxies { trusted: [ {key: " + listed.Public + "} ] }\n"
	for _, line := range []struct {
		name string
		test func(*testing.T)
	}{
		{"spec 03 #21 proxy_required needs a trusted signature", func(t *testing.T) {
			s := start(t, trusted+`authorization { users: [ {user: joe, password: s, proxy_required: true}, {user: ann, password: s} ] }`)
			refused(t, s, password("joe", "s"))
			s.WaitForAt("DBG", "Client connection closed: Proxy Required")
			through(t, s, unlisted, base64.RawURLEncoding, password("joe", "s")).ExpectFatal(notAuthorized)
			s.WaitForAt("DBG", "Client connection closed: Proxy Not Trusted")
			through(t, s, listed, base64.RawURLEncoding, password("joe", "s")).Expect("PONG\r\n")
			through(t, s, listed, base64.RawURLEncoding, password("joe", "x")).ExpectFatal(notAuthorized)
			accepted(t, s, password("ann", "s"))

			single := start(t, trusted+`authorization { token: t, proxy_required: true }`)
			refused(t, single, `"auth_token":"t"`)
			single.WaitForAt("DBG", "Client connection closed: Proxy Required")
			through(t, single, listed, base64.RawURLEncoding, `"auth_token":"t"`).Expect("PONG\r\n")
		}},
		{"spec 03 #22 proxy signatures of any NKey type", func(t *testing.T) {
			for _, create := range []func() (nkeys.KeyPair, error){nkeys.CreateServer, nkeys.CreateUser, nkeys.CreateAccount, nkeys.CreateCluster, nkeys.CreateOperator} {
				pair := realm.NewKey(t, create)
				s := start(t, "proxies { trusted: [ {public_key: "+pair.Public+"} ] }\n")
				through(t, s, pair, base64.RawURLEncoding).Expect("PONG\r\n")
				for _, encoding := range []*base64.Encoding{base64.StdEncoding, base64.URLEncoding} {
					through(t, s, pair, encoding).ExpectFatal(notAuthorized)
				}
				c := wire.Open(t, s.Addr())
				c.Send(wire.Login(`"proxy_sig":"%%%"`))
				c.ExpectFatal(notAuthorized)
				accepted(t, s)
			}
		}},
		{"spec 03 #23 invalid proxy signature fails no_auth_user too", func(t *testing.T) {
			s := start(t, trusted+"no_auth_user: joe\n"+`authorization { users: [ {user: joe, password: s} ] }`)
			accepted(t, s)
			through(t, s, unlisted, base64.RawURLEncoding).ExpectFatal(notAuthorized)
			through(t, s, listed, base64.RawURLEncoding).Expect("PONG\r\n")
		}},
	} {
		t.Run(line.name, func(t *testing.T) {
			t.Parallel()
			line.test(t)
		})
	}
}
