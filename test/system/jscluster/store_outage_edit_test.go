//go:build integration

package jscluster

import (
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestOneReloadEditsASharedStoreThatIsDown(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		site := startOutageSite(t, 3, "")
		site.set(refusesAll)
		site.send("S.x", "1", "2")
		owner := site.sharedOwner()
		owner.Settings.Config = strings.Replace(owner.Settings.Config, "fallible", "fallible, host: "+restoredHost, 1)
		check(t, owner.TryReload())
		site.app.awaitPayloads("S", "1", "2") // only the new host works
	})
}

func TestAnEditAppliesAlthoughItsSharedStoreReturnsAtOnce(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		site := startOutageSite(t, 3, "")
		site.set(refusesAll)
		site.send("S.x", "1", "2")
		for _, s := range site.Servers {
			s.Settings.Config = strings.Replace(s.Settings.Config, "fallible", "fallible, host: "+restoredHost, 1)
			check(t, s.TryReload())
		}
		site.set(noFault)
		site.app.awaitPayloads("S", "1", "2")
		time.Sleep(10 * time.Second)
		site.set(refusesAll)
		site.send("S.x", "3")
		site.app.awaitPayloads("S", "1", "2", "3")
	})
}
