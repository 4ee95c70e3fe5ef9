//go:build integration

package jscluster

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestRepeatedStepDownsOfTheMetaLeaderVisitEverySuitableServer(t *testing.T) {
	for _, size := range []int{3, 5} {
		t.Run(fmt.Sprint(size, " servers"), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c := startCluster(t, size)
				sys := connect(t, c.Servers[0], "sys")
				expectVisits := func(body string, excluded ...string) {
					var leaders []string
					for range c.except(excluded...) {
						sys.must("META.LEADER.STEPDOWN", body, nil)
						time.Sleep(2 * time.Second)
						leaders = append(leaders, c.Servers[0].Replication().Meta.Leader())
					}
					for _, s := range c.except(excluded...) {
						if !slices.Contains(leaders, s.Name) {
							t.Fatalf("the leaders were %v", leaders)
						}
					}
				}
				expectVisits("")
				expectVisits(`{"placement":{"tags":["!at:n2"]}}`, "n2")
			})
		})
	}
}
