//go:build integration

package jscluster

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestAPlannedStopOfASharedStoresOwnerLosesNoPublishOfOtherServers(t *testing.T) {
	for seed := range uint64(testsize.Pick(4, 40)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) { stopOwnerUnderTraffic(t, seed) })
		})
	}
}

func stopOwnerUnderTraffic(t *testing.T, seed uint64) {
	r := rand.New(rand.NewPCG(seed, 0))
	site := startOutageSite(t, 3, "")
	for i, s := range site.Servers {
		site.Link(s, site.Servers[(i+1)%3]).SetLatency(time.Duration(1+r.IntN(10)) * time.Millisecond)
		site.drivers[s.Name].delay.Store(int64(time.Duration(seed%2) * 200 * time.Millisecond))
	}
	owner := site.sharedOwner()
	others := site.except(owner.Name)
	site.app = connect(t, others[0], "app")
	senders := []*numberedSender{senderOn(t, connect(t, others[0], "other").nc, "S.imported")}
	for _, s := range others {
		senders = append(senders, senderOn(t, connect(t, s, "app").nc, "S."+s.Name))
	}
	time.Sleep(time.Second)

	var stopping sync.WaitGroup
	for tick := range 400 {
		if tick == 50 {
			stopping.Go(func() {
				if seed%4 >= 2 {
					owner.Node().LameDuck()
				}
				owner.Stop()
			})
		}
		senders[r.IntN(len(senders))].burst(r, false)
		time.Sleep(2 * time.Millisecond)
	}
	stopping.Wait()
	site.Servers = others
	site.expectStored(senders)
	site.expectNothingWaits(0)
}
