//go:build integration && unix

package configuration

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/wire"
)

// trusting is a configuration that trusts proxies.
func trusting(public ...string) string {
	var keys strings.Builder
	for _, key := range public {
		fmt.Fprintf(&keys, "{key: %s} ", key)
	}
	return "debug: false\nproxies { trusted: [ " + strings.ReplaceAll(strings.TrimSpace(keys.String()), "} {", "}, {") + " ] }\n"
}

func TestReloadedProxies(t *testing.T) {
	t.Parallel()
	t.Run("spec 02 #116 reload adds and removes proxies", func(t *testing.T) {
		a, b := realm.NewKey(t, nkeys.CreateServer), realm.NewKey(t, nkeys.CreateUser)
		s := server.Start(t, server.Options{Config: "debug: false\n"})
		direct := wire.Ready(t, s.Addr())
		if direct.Info()["nonce"] != nil {
			t.Errorf("INFO is %v", direct.Info())
		}
		lines := reloaded(t, s, trusting(a.Public, b.Public))
		if want := fmt.Sprintf("Reloaded: proxies trusted keys [%q %q] were added", a.Public, b.Public); lines[2] != want {
			t.Errorf("logged %q", lines)
		}
		through := func(proxy realm.Key) *wire.Conn {
			c := wire.Open(t, s.Addr())
			nonce, _ := c.Info()["nonce"].(string)
			signature, err := proxy.Sign([]byte(nonce))
			if err != nil {
				t.Fatal(err)
			}
			c.Send(wire.Login(fmt.Sprintf(`"proxy_sig":%q`, base64.RawURLEncoding.EncodeToString(signature))), "PING\r\n")
			return c
		}
		throughA, throughB := through(a), through(b)
		throughA.Expect("PONG\r\n")
		throughB.Expect("PONG\r\n")
		lines = reloaded(t, s, trusting(b.Public))
		if want := fmt.Sprintf("Reloaded: proxies trusted keys [%q] were removed", a.Public); lines[2] != want {
			t.Errorf("logged %q", lines)
		}
		throughA.ExpectFatal("Authorization Violation")
		throughB.Sync()
		through(a).ExpectFatal("Authorization Violation")
		reloaded(t, s, "debug: false\n")
		throughB.ExpectFatal("Authorization Violation")
		direct.Sync()
		// Nobody is trusted, so nobody is asked for a signature.
		wire.Ready(t, s.Addr(), `"proxy_sig":"whatever"`).Sync()
		reloaded(t, s, trusting(a.Public))
		through(a).Expect("PONG\r\n")
	})
}
