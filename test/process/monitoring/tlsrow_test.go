//go:build integration

package monitoring

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
	"github.com/trellismq/trellis/test/kit/wire"
)

// A connection whose handshake comes before INFO says so.
func TestTLSFirst(t *testing.T) {
	t.Parallel()
	ca := certstest.NewAuthority(t, "root")
	pair := ca.Issue(t, certstest.Localhost())
	s, site := start(t, fmt.Sprintf("tls { %s, handshake_first: true }", pair.Fields()))
	c := wire.Dial(t, s.Addr())
	c.Secure(ca.Client(nil))
	c.ExpectInfo()
	c.Send(wire.Login())
	c.Sync()
	if shown := only(t, site.Object("/connz")); shown["tls_first"] != true {
		t.Errorf("shown %v", shown)
	}
}

// What is served over HTTPS is as documented, and a plain request is told what is wrong.
func TestHTTPS(t *testing.T) {
	t.Parallel()
	ca := certstest.NewAuthority(t, "root")
	pair := ca.Issue(t, certstest.Localhost())
	config := fmt.Sprintf("tls { %s, ca_file: %q, verify: true }", pair.Fields(), ca.File)
	s := server.Start(t, server.Options{Config: config, Args: []string{"-ms", "-1"}})
	site := web.Of(s, t)
	wire.ReadySecure(t, s.Addr(), ca.Client(pair))
	for path, shape := range documents {
		for _, fault := range shapes.Check(shape, site.Object(path)) {
			t.Errorf("%s: %s", path, fault)
		}
	}
	v := site.Object("/varz")
	if v["tls_required"] != true || v["ssl_required"] != true || web.Number(t, v, "https_port") != -1 || web.Number(t, v, "http_port") != 0 {
		t.Errorf("tls_required %v, ssl_required %v, ports %v and %v", v["tls_required"], v["ssl_required"], v["https_port"], v["http_port"])
	}
	response, err := http.Get(strings.Replace(site.URL(), "https", "http", 1) + "/varz")
	if err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
	if response.StatusCode != http.StatusBadRequest {
		t.Errorf("a plain request: status %d", response.StatusCode)
	}
}
