//go:build integration

package jscluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// A clustered server starts with a wrong key only if the cluster's metadata is in a store that has its own.
func TestClusterNamesTheKeyAsTheCauseOfAnOfflineStore(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const cause = `store "default" is offline: its encryption key is missing or wrong`
		c := reserveCluster(t, 3)
		for _, s := range c.Servers {
			s.Settings.Config = strings.Replace(s.Settings.Config, "jetstream {", "jetstream { key: right,", 1) +
				fmt.Sprintf("storage { default: default, replicated: meta, "+
					"meta { driver: file, dir: %q, seal { key: secret } } }", t.TempDir())
		}
		restartWith := func(old, next string) {
			c.stopAll()
			for _, s := range c.Servers {
				s.Settings.Config = strings.Replace(s.Settings.Config, old, next, 1)
				s.Start()
			}
		}
		app := connect(t, c.start().Servers[0], "app")
		app.create("S", 1, "")
		app.publish("S", 1, 2)

		restartWith("key: right", "key: wrong")
		app = connect(t, c.Servers[0], "app")
		expectCause := func(operation, body string, want *api.Error) {
			poll.Until(t, func() error {
				err := app.call(operation, body, nil)
				if err == nil || err.Code != want.Code || !strings.HasSuffix(err.Description, cause) {
					return fmt.Errorf("%s %s: %v", operation, body, err)
				}
				return nil
			})
		}
		expectCause("STREAM.INFO.S", "", api.ErrStreamOfflineReason)
		for _, more := range []string{"", `,"metadata":{"trellis.store":"default"}`} {
			for _, replicas := range []int{1, 3} {
				expectCause("STREAM.CREATE.NEW", streamConfig("NEW", replicas, more), api.ErrClusterNoPeers)
			}
		}

		restartWith("key: wrong", "key: right")
		c.awaitHealthy()
		connect(t, c.Servers[0], "app").expectMessages("S", 2)
	})
}
