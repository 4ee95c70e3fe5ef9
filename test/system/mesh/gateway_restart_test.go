//go:build integration

package mesh

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// awaitPeers waits until a server knows exactly these other servers.
func awaitPeers(t *testing.T, s *member, others ...*member) {
	t.Helper()
	sys := s.Connect(as("sys"))
	defer sys.Close()
	for _, other := range others {
		s.AwaitGatewayInterest("SYS", "$SYS.REQ.SERVER."+other.ID()+".STATSZ", 1)
	}
	time.Sleep(20 * time.Second) // two heartbeats of each
	poll.Until(t, func() error {
		got := requestText(t, sys, "$SYS.REQ.SERVER."+s.ID()+".STATSZ", "")
		if !strings.Contains(got, fmt.Sprintf(`"active_servers":%d`, 1+len(others))) {
			return fmt.Errorf("want %d other servers: %s", len(others), got)
		}
		return nil
	})
}

func TestKilledServerOfAnotherClusterCountsOnceAfterItsRestart(t *testing.T) {
	for name, config := range map[string]string{"named": "", "unnamed": `server_name: ""`} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c := testcluster.Start(t, testcluster.Options{})
				a := startCluster(c, "A", 1, settings{Config: gatewayShops})[0]
				b := startCluster(c, "B", 2, settings{Config: gatewayShops + config}, a)
				awaitPeers(t, a, b...)
				killed := time.Now()
				b[0].Kill()
				b[0].Start()
				awaitPeers(t, a, b...)
				if took := time.Since(killed); took > 100*time.Second {
					t.Errorf("the killed server has counted for %v", took)
				}
			})
		})
	}
}
