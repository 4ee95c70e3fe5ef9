//go:build integration

package mqtt

import (
	"fmt"
	"testing"

	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// The leaf node has a domain, but uses the JetStream of a hub that has none. Release 0.9 created the session stream
// with the subjects of the leaf node alone.
func TestHubAdmitsClientsAfterItsLeafNodeHasCreatedTheStreams(t *testing.T) {
	for name, byRelease := range map[string]bool{"new streams": false, "the session stream of 0.9": true} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c := testcluster.Start(t, testcluster.Options{})
				hub := c.Reserve()
				listen := hub.ReserveLeafAddr()
				config, hubAddr := mqttConfig(t, "", "")
				startScripted(hub, config+fmt.Sprintf("leafnodes { listen: %q }", listen))
				if byRelease {
					_, err := hub.Connect().Request("$JS.API.STREAM.CREATE.$MQTT_sess",
						[]byte(`{"name":"$MQTT_sess","subjects":["$MQTT.sess.LEAF.>"],"max_msgs_per_subject":1}`),
						testcluster.Patience)
					must(t, err)
				}
				config, leafAddr := mqttConfig(t, "domain: LEAF", "")
				config += `accounts { OTHER {} }, default_js_domain { "$G": "" }` +
					fmt.Sprintf("\nleafnodes { remotes: [{url: %q}] }", "nats://"+listen)
				c.Add(testcluster.Settings{Standalone: true, Config: config}).AwaitLeafs(1)

				const filters = 100 // more than fit into the record
				for _, addr := range []string{leafAddr, hubAddr} {
					device := Open(t, addr, 5, Connect{})
					for n := range filters {
						device.Subscribe(fmt.Sprint("a/", n), 1)
					}
					device.Subscribe("$share/group/b", 1)
					device.Disconnect()
				}
				for _, addr := range []string{leafAddr, hubAddr} {
					Open(t, addr, 4, Connect{ID: addr, Resume: true}).Disconnect()
					ack := Dial(t, addr, 4).Connect(Connect{ID: addr, Resume: true})
					equal(t, "the session is present", ack.Present, true)
				}
			})
		})
	}
}
