package userpass

import (
	"net/netip"
	"testing"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/conformance/authtest"
	"github.com/trellismq/trellis/test/kit/runtimes"
)

// What an attempt costs, by where the driver runs.
func BenchmarkAuthenticate(b *testing.B) {
	for name, driver := range map[string]func() auth.Driver{
		"compiled in": func() auth.Driver { return Driver{} },
		"process":     func() auth.Driver { return runtimes.Process(b).Auth },
		"WASM": func() auth.Driver {
			return runtimes.WASM(b, runtimes.Guest{
				Package: "github.com/trellismq/trellis/auth-drivers/userpass", Contract: "Auth", Driver: "driver.Driver{}",
			}).Auth
		},
	} {
		b.Run(name, func(b *testing.B) {
			a, _ := authtest.Open(b, driver(), `{"users": [{"user": "ann", "password": "ann-secret"}]}`)
			b.Run("user and password", func(b *testing.B) {
				benchmark(b, a, &auth.Attempt{User: "ann", Password: "ann-secret"})
			})
			b.Run("all that a client shows", func(b *testing.B) {
				benchmark(b, a, &auth.Attempt{
					ID: 17, Type: auth.Standard, Remote: netip.MustParseAddrPort("192.168.17.4:53124"),
					User: "ann", Password: "ann-secret", Name: "orders", Lang: "go", Version: "1.55.0", Protocol: 1,
				})
			})
		})
	}
}

func benchmark(b *testing.B, a auth.Authenticator, attempt *auth.Attempt) {
	b.ReportAllocs()
	for b.Loop() {
		if verdict, err := a.Authenticate(b.Context(), attempt); err != nil || verdict.Outcome != auth.Accept {
			b.Fatalf("%+v, %v", verdict, err)
		}
	}
}
