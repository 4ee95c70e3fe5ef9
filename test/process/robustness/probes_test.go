//go:build integration

package robustness

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/server"
)

func TestTCPProbeOfATLSPortForServersIsNoError(t *testing.T) {
	t.Parallel()
	pair := certstest.NewAuthority(t, "servers").Issue(t, certstest.Localhost())
	for kind, block := range map[string]string{
		"route": "cluster { name: C,", "gateway": "gateway { name: C,", "leafnode": "leafnodes {",
	} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			address := freeport.Addr(t)
			config := fmt.Sprintf("debug: true\n%s listen: %q, tls { %s, timeout: 60 } }", block, address, pair.Fields())
			s := server.Start(t, server.Options{Config: config})
			probe, err := net.Dial("tcp", address)
			if err != nil {
				t.Fatal(err)
			}
			defer probe.Close()
			if err := probe.(*net.TCPConn).CloseWrite(); err != nil {
				t.Fatal(err)
			}
			s.WaitFor("TLS " + kind + " handshake error")
			if strings.Contains(s.Stderr(), "[ERR]") {
				t.Error(s.Stderr())
			}
		})
	}
}
