//go:build integration

package configuration

import (
	"fmt"
	"testing"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/wire"
)

// tlsBlock is a tls block of a pair that trusts an authority, with more fields.
func tlsBlock(pair *certstest.Pair, ca *certstest.Authority, fields string) string {
	return fmt.Sprintf("tls { %s, ca_file: %q\n%s }\n", pair.Fields(), ca.File, fields)
}

func TestTLSFlags(t *testing.T) {
	t.Parallel()
	ca := certstest.NewAuthority(t, "root")
	pair := ca.Issue(t, certstest.Localhost())
	client := ca.Issue(t, certstest.Named("CN=client"))
	t.Run("spec 02 #49 TLS flags and their aliases", func(t *testing.T) {
		for _, dash := range []string{"-", "--"} {
			s := server.Start(t, server.Options{Args: []string{dash + "tls", dash + "tlscert", pair.CertFile, dash + "tlskey=" + pair.KeyFile}})
			wire.ReadySecure(t, s.Addr(), ca.Client(nil))
			s = server.Start(t, server.Options{Args: []string{
				dash + "tlsverify", dash + "tlscert=" + pair.CertFile, dash + "tlskey", pair.KeyFile, dash + "tlscacert", ca.File,
			}})
			if info := wire.ReadySecure(t, s.Addr(), ca.Client(client)).Info(); info["tls_verify"] != true {
				t.Errorf("INFO is %v", info)
			}
			_ = wire.Open(t, s.Addr()).ExpectRefusal(ca.Client(nil))
		}
	})
	t.Run("spec 02 #54 TLS flags override the file", func(t *testing.T) {
		s := server.Start(t, server.Options{Config: tlsBlock(pair, ca, ""), Args: []string{"--tls=false"}})
		wire.Ready(t, s.Addr())
		failed := server.Launch(t, server.Options{Args: []string{"--tlsverify"}})
		if code := failed.Wait(); code != 1 || failed.Stderr() != "trellis: TLS Server certificate must be present and valid\n" {
			t.Errorf("exit code %d\n%s", code, failed.Stderr())
		}
	})
}
