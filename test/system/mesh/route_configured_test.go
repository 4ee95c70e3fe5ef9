//go:build integration

package mesh

import (
	"fmt"
	"slices"
	"testing"

	"github.com/trellismq/trellis/core/clock/clocktest"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// The first JetStream cluster waits for all configured routes. The clock stands still, so no dialer tries again.
func TestConfiguredRouteIsAnsweredOnceItsServerConnectsFromItsSide(t *testing.T) {
	vnet.Test(t, testConfiguredRouteIsAnsweredOnceItsServerConnectsFromItsSide)
}

func testConfiguredRouteIsAnsweredOnceItsServerConnectsFromItsSide(t *testing.T) {
	c := testcluster.Start(t, testcluster.Options{Clock: clocktest.New()})
	first, second, absent := c.Reserve(), c.Reserve(), c.Reserve()
	first.Settings.Routes = []string{second.RouteURL(), absent.RouteURL()}
	second.Settings.Routes = []string{first.RouteURL()}
	first.Start()
	poll.Until(t, func() error {
		if n := first.Log.Count("Error trying to connect to route"); n < 2 {
			return fmt.Errorf("%d of two attempts have failed", n)
		}
		return nil
	})
	second.Start()
	poll.Until(t, func() error {
		servers, unanswered := first.Router().Configured()
		if !slices.Equal(servers, []string{second.Name}) || unanswered != 1 {
			return fmt.Errorf("the routes lead to %v, and %d are unanswered", servers, unanswered)
		}
		return nil
	})
}
