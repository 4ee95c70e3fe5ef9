//go:build integration

package interop

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/poll"
)

// node/shop.mjs has the checks. Set TRELLIS_SCREENSHOTS to a folder to keep a picture of the page.
func TestShopPageLogsInByCookieAndResumesAcrossRestarts(t *testing.T) {
	chromium := installPlaywright(t)
	for _, path := range []string{"directly", "behind nginx"} {
		t.Run(path, func(t *testing.T) {
			t.Parallel()
			shop := startShop(t, path == "behind nginx")
			urls := map[string]string{"page": shop.site.Origin}
			runConsoleScript(t, "shop.mjs", chromium, urls, func(command, argument string) {
				switch command {
				case "stop":
					shop.stop(argument)
				case "start":
					shop.start(argument)
				case "remove":
					shop.removeCustomer(argument)
				default:
					t.Fatalf("unknown command %s", command)
				}
			})
		})
	}
}

// node/shop-operations.mjs has the order of the steps, and checks the pages.
func TestShopLosesNoOrderWhileItIsOperated(t *testing.T) {
	chromium := installPlaywright(t)
	shop := startShop(t, true)
	urls := map[string]string{"page": shop.site.Origin}
	var killed string
	runConsoleScript(t, "shop-operations.mjs", chromium, urls, func(command, argument string) {
		switch command {
		case "remove":
			shop.removeCustomer(argument)
		case "deploy":
			shop.administer("plugin", "deploy", "--on", "publish", "--accounts", "c-*", "--subjects", "orders.>",
				"--config", fmt.Sprintf(`{"countries":{"JP":%q}}`, argument), "japan", "region/region.wasm")
		case "rollback":
			shop.administer("plugin", "rollback", argument)
		case "limit":
			shop.reconfigure("max_msgs: 1000", "max_msgs: "+argument)
			shop.expectNewsLimit(argument)
		case "swap":
			shop.swapStore(argument)
		case "stop-billing":
			shop.backend().Stop()
			shop.awaitFinding("billing")
		case "start-billing":
			shop.startBackend()
		case "stop":
			shop.stop(argument)
		case "kill-leader":
			killed = shop.streamInfo(shop.asBilling(), argument).Cluster.Leader
			shop.running[killed].Kill()
		case "revive":
			shop.start(killed)
		case "start":
			shop.start(argument)
		case "audit":
			auditShop(t, shop, strings.Split(argument, ","))
		default:
			t.Fatalf("unknown command %s", command)
		}
	})
}

var billedOrder = regexp.MustCompile(`Billed order=(\d+)`)

// auditShop checks that billing has got each acknowledged order, and that nothing is left to attend to.
func auditShop(t *testing.T, shop *clusteredShop, acknowledged []string) {
	poll.Until(t, func() error {
		billed := make(map[string]bool)
		for _, backend := range shop.backends {
			for _, match := range billedOrder.FindAllStringSubmatch(backend.Stderr(), -1) {
				billed[match[1]] = true
			}
		}
		for _, order := range acknowledged {
			if !billed[order] {
				return fmt.Errorf("order %s has not reached billing", order)
			}
		}
		return nil
	})
	if dead := shop.streamInfo(shop.asBilling(), "DEAD").State.Msgs; dead != 0 {
		t.Errorf("%d orders have become dead letters", dead)
	}
	for name := range shop.running {
		// The messages that were on their way to a killed server leave a warning for some minutes.
		if output := shop.repeat(name, "doctor"); !strings.Contains(output, "Copies that serve") {
			t.Errorf("doctor says on %s: %s", name, output)
		}
	}
}
