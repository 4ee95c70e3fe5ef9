//go:build integration

package mqtt

import (
	"errors"
	"fmt"
	"testing"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wire"
)

// The extensions that other servers announce.
const (
	ofNATSServer = `{}`
	ofRelease011 = `{"groups_only":true,"marked_gets":true,"splits":true,"delegated":true}`
	ofRelease012 = `{"groups_only":true,"retain_field":true,"client_events":true}`
	ofCurrent    = `{"groups_only":true,"retain_field":true,"client_events":true,"holds_results":true}`
)

// joinRoute opens the route of a simulated server, and skips the interest that it is sent.
func joinRoute(t *testing.T, s *testcluster.Server, name, extensions string) *wire.Conn {
	route := wire.Open(t, s.RouteAddr)
	route.Send(`CONNECT {"cluster":"C1"}`+"\r\n", fmt.Sprintf(`INFO {"server_id":%q,"server_name":%[1]q,"cluster":"C1",`+
		`"host":"127.0.0.1","port":%d,"gossip_mode":1,"proto":3,"headers":true,"trellis_extensions":%s}`+"\r\n",
		name, freeport.Port(t), extensions))
	readToPong(route)
	return route
}

// readToPong returns all that the server sends up to its answer to a PING.
func readToPong(route *wire.Conn) (text string) {
	route.Send("PING\r\n")
	for op := route.Next(); op != "PONG\r\n"; op = route.Next() {
		text += op
	}
	return text
}

func TestServerWithoutClientEventsCannotSendAny(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := testcluster.Start(t, testcluster.Options{}).Add(testcluster.Settings{Config: "client_events: unsubscribe"})
		events := subscribe(t, s.Connect(), "$CLIENT.>")
		for _, p := range [][2]string{{"nts", ofNATSServer}, {"old", ofRelease011}, {"new", ofCurrent}} {
			route := joinRoute(t, s, p[0], p[1])
			route.Send("RMSG $G $CLIENT.CONNECT 3\r\n" + p[0] + "\r\n")
			readToPong(route)
		}
		equal(t, "sender of the first event", string(nextMessage(t, events).Data), "new")
		s.Log.Await("with client_events, only the server publishes there")
	})
}

// A server of 0.12 runs the transforms of every held message, so a device must be able to release its message there.
func TestHeldMessageWaitsForItsTransformsBesideTheLastRelease(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const refusing = `{ name: r, driver: rule, on: publish, subjects: a, config: {rules: [{reject: '"no"'}]} }`
		cluster, addrs := startWithEvents(t, nil, refusing, refusing)
		s, pump := cluster.Servers[0], Open(t, addrs[0], 5, Connect{})
		var id uint16
		codeOfPubRec := func() byte {
			id++
			pump.Send(Packet{Topic: "a", Payload: "reject", QoS: 2, ID: id})
			return pump.Expect(PUBREC).Code
		}
		joinRoute(t, s, "new", ofCurrent)
		equal(t, "the code beside this release", codeOfPubRec(), 0x87)
		old := joinRoute(t, s, "old", ofRelease012)
		equal(t, "the code beside 0.12", codeOfPubRec(), 0)
		old.Close()
		poll.Until(t, func() error {
			if codeOfPubRec() == 0 {
				return errors.New("the transforms still wait for the PUBREL")
			}
			return nil
		})
	})
}
