package differential

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/trellismq/trellis/test/kit/testsize"
)

// Random overwrites, deletions and purges of large messages make nats-server compact, shorten and remove blocks.
func TestChangeoverAfterRandomRemovals(t *testing.T) {
	t.Parallel()
	payload := string(randomBytes(48 << 10))
	for seed := range testsize.Pick[uint64](2, 24) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			random := rand.New(rand.NewPCG(seed, 0))
			s := newSite(t, []string{"", "key: secret"}[seed/2%2])
			old := s.reference()
			shop := tenantOf(t, old, "shop")
			shop.stream("R", fmt.Sprintf(`,"max_msgs_per_subject":%d,"compression":%q,"allow_rollup_hdrs":true`,
				1+seed%3, []string{"none", "s2"}[random.IntN(2)]))
			var last uint64
			for step := range 700 {
				subject, seq := fmt.Sprint("r.", random.IntN(1+random.IntN(60))), 1+random.Uint64N(last+1)
				switch n := random.IntN(100); {
				case step == 350: // which writes the index
					old.Stop()
					old = s.reference()
					shop = tenantOf(t, old, "shop")
				case n < 8:
					shop.try(apiPrefix+"STREAM.MSG.DELETE.R", fmt.Sprintf(`{"seq":%d,"no_erase":%t}`, seq, n > 0))
				case n < 10:
					shop.api("STREAM.PURGE.R", `{"filter":%q}`, subject)
				case n < 11:
					shop.api("STREAM.PURGE.R", `{"seq":%d}`, 1+seq/2)
				case n < 13:
					last = number(shop.send(subject, "rollup", "Nats-Rollup", "sub"), "seq")
				default:
					last = number(shop.send(subject, payload[random.IntN(len(payload)):]), "seq")
				}
			}
			if seed%2 == 0 {
				old.Stop()
			} else {
				old.Kill()
			}
			takeInventory(t, s.clone(t).reference()).require(t, takeInventory(t, s.trellis()))
		})
	}
}
