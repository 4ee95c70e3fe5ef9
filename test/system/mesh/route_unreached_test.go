//go:build integration

package mesh

import (
	"slices"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestServersThatMayRunWithoutARouteAreKnown(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Servers: 3, Seed: true})
		seed, silent := c.Servers[0], c.Servers[1]
		expect := func(at *testcluster.Server, after time.Duration, want ...string) {
			t.Helper()
			time.Sleep(after)
			if got := at.Router().Unreached(); !slices.Equal(got, want) {
				t.Errorf("%s misses %v, want %v", at.Name, got, want)
			}
		}
		expect(seed, 0)
		c.Servers[2].Stop()
		expect(seed, time.Second) // it reads its files again when it starts

		c.Link(seed, silent).Stall()
		expect(seed, 10*time.Minute, silent.Name)
		expect(silent, 0, seed.Name)
		c.Link(seed, silent).Heal()
		expect(seed, time.Minute)

		seed.Stop()
		expect(silent, time.Second, seed.Name)
		silent.Stop()
		silent.Start()
		expect(silent, time.Second, seed.RouteAddr)
	})
}
