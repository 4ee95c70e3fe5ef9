package configuration

import (
	"fmt"
	"testing"
	"time"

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

func TestAuthenticationTimeout(t *testing.T) {
	t.Parallel()
	ca := certstest.NewAuthority(t, "root")
	pair := ca.Issue(t, certstest.Localhost())
	const auth = "authorization { token: t }\n"
	t.Run("spec 02 #66 default authorization timeout", func(t *testing.T) {
		for _, test := range []struct {
			config string
			secure bool
			after  time.Duration
		}{
			{auth, false, 2 * time.Second},
			{auth + tlsBlock(pair, ca, ""), true, 3 * time.Second},
			{auth + tlsBlock(pair, ca, "timeout: 3.5"), true, 4500 * time.Millisecond},
			{"authorization { token: t, timeout: 0.5 }\n" + tlsBlock(pair, ca, "timeout: 5"), true, 500 * time.Millisecond},
		} {
			t.Run(test.after.String(), func(t *testing.T) {
				t.Parallel()
				s := server.Start(t, server.Options{Config: test.config})
				server.Punctual(t, test.after, test.after+time.Second, func() {
					c := wire.Open(t, s.Addr())
					if test.secure {
						c.Secure(ca.Client(nil))
					}
					c.ExpectFatal("Authentication Timeout")
				})
			})
		}
	})
}
