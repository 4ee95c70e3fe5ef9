//go:build integration

package mesh

import (
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestLameDuckDoesNotOfferItselfToLeafNodes(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		hubs := reserveDomain(t, network(t, nil), "HUB", 3)
		for _, s := range hubs {
			s.address = s.ReserveLeafAddr()
			s.Settings.Config = `lame_duck_grace_period: "10m", lame_duck_duration: "20m"` + leafBlock(s.address, "")
			s.Start()
		}
		leaving, stopped, staying := hubs[0], hubs[1], hubs[2]
		spoke := offerLeaf(t, leaving.address, `"name":"spoke"`)
		nextURLs := func() []any {
			for {
				if document, isInfo := strings.CutPrefix(spoke.Next(), "INFO "); isInfo {
					urls, _ := decodeObject(t, []byte(document))["leafnode_urls"].([]any)
					return urls
				}
			}
		}
		urls := nextURLs()
		for len(urls) < len(hubs) {
			urls = nextURLs()
		}
		go leaving.Node().LameDuck()
		leaving.Log.Await("Entering lame duck mode")
		stopped.Stop()
		for slices.Contains(urls, any(stopped.address)) {
			urls = nextURLs()
		}
		if !slices.Equal(urls, []any{staying.address}) {
			t.Errorf("got %v, want only %s", urls, staying.address)
		}
	})
}
