//go:build integration

package jscluster

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// expectReportedConfigIsAccepted sends the configuration in the info of a consumer of S back, as it is and edited.
func (c *client) expectReportedConfigIsAccepted(name string) {
	c.t.Helper()
	var info api.ConsumerInfo
	c.must("CONSUMER.INFO.S."+name, "", &info)
	send := func(action string) {
		config, err := json.Marshal(info.Config)
		check(c.t, err)
		c.must("CONSUMER.CREATE.S."+name, fmt.Sprintf(`{"stream_name":"S","action":%q,"config":%s}`, action, config), nil)
	}
	send("create")
	info.Config.Description = "edited"
	send("update")
	var edited api.ConsumerInfo
	c.must("CONSUMER.INFO.S."+name, "", &edited)
	if edited.Config.Description != "edited" {
		c.t.Errorf("the configuration is %+v", edited.Config)
	}
}

func TestConsumerCanBeEditedAfterItsStreamIsScaledBelowItsReplicas(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		_, app := startWithWorker(t)
		app.update("S", 1, "")
		app.expectReportedConfigIsAccepted("worker")
		app.acknowledge("S", "worker", 2, 5)
	})
}
