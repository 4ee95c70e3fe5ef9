//go:build integration

package jscluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestReplicatedStreamObeysDefaultMaxConsumers(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := reserveCluster(t, 3)
		for _, s := range c.Servers {
			const limited = "jetstream { limits { default_max_consumers: 2 }, "
			s.Settings.Config = strings.Replace(s.Settings.Config, "jetstream { ", limited, 1)
		}
		app := connect(t, c.start().Servers[0], "app")
		app.create("S", 3, "")
		for i, want := range []int{0, 0, int(api.ErrMaximumConsumersLimit.Code)} {
			if got := app.code(app.sendCreate("S", fmt.Sprint("c", i), "")); int(got) != want {
				t.Errorf("consumer %d: got the error %d, want %d", i, got, want)
			}
		}
	})
}
