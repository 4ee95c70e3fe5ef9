//go:build integration

package interop

import (
	"fmt"
	"net"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/server"
)

// node/origins.mjs has the checks. It resolves all names below example to 127.0.0.1, and Chromium treats them like
// any site without TLS.
func TestHTTPAPITellsPagesApartInChromium(t *testing.T) {
	chromium := installPlaywright(t)
	ports := make(map[string]string)
	for _, name := range []string{"page", "open", "cookies", "secure"} {
		_, ports[name], _ = net.SplitHostPort(freeport.Addr(t))
	}
	start := func(name, config string) *server.Server {
		s := server.Start(t, server.Options{Config: config + fmt.Sprintf(`
			modules { httpapi { listen: "127.0.0.1:%[1]s", token_cookie: session
				allowed_origins: ["http://www.shop.example:%[2]s", "http://api.shop.example:%[1]s"] } }`,
			ports[name], ports["page"])})
		s.WaitFor("Listening for HTTP API requests")
		return s
	}
	open := start("open", "jetstream { store_dir: store }")
	start("cookies", "authorization { token: secret, timeout: 30 }")
	start("secure", "tls { "+certstest.NewAuthority(t, "Root").Issue(t, certstest.Localhost()).Fields()+" }")
	bucket, err := jetStreamOf(t, open).CreateKeyValue(&nats.KeyValueConfig{Bucket: "b"})
	if err == nil {
		_, err = bucket.PutString("k", "private")
	}
	if err != nil {
		t.Fatal(err)
	}
	runConsoleScript(t, "origins.mjs", chromium, ports, nil)
}
