//go:build integration

package jscluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// pullSpacing is the time between pull requests of which several arrive during one commit.
const pullSpacing = replicaRoundTrip / 8

// startDistantConsumer is startDistant with a consumer C that has delivered message 1, and so knows that commits are
// slow.
func startDistantConsumer(t *testing.T, messages int, more string) (*cluster, *client) {
	c, app := startDistant(t, messages)
	app.createDurable("C", more)
	check(t, app.next(app.sendPulls("1")[0]).AckSync())
	return c, app
}

// sendPulls sends pull requests to C, and returns their inboxes.
func (c *client) sendPulls(bodies ...string) (inboxes []*nats.Subscription) {
	for range bodies {
		inboxes = append(inboxes, c.subscribe(nats.NewInbox()))
	}
	for i, body := range bodies {
		check(c.t, c.nc.PublishRequest("$JS.API.CONSUMER.MSG.NEXT.S.C", inboxes[i].Subject, []byte(body)))
		time.Sleep(pullSpacing)
	}
	return inboxes
}

// expectFirstDeliveries expects the stream's messages from first to last.
func (c *client) expectFirstDeliveries(inbox *nats.Subscription, first, last uint64) {
	c.t.Helper()
	for seq := first; seq <= last; seq++ {
		metadata, err := c.next(inbox).Metadata()
		check(c.t, err)
		if metadata.Sequence.Stream != seq || metadata.NumDelivered != 1 {
			c.t.Fatalf("got %+v, want the first delivery of message %d", metadata, seq)
		}
	}
}

func TestPullDuringAnotherPullsCommitTakesOneRoundTrip(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const pulls = 40
		_, app := startDistantConsumer(t, 1+pulls, "")
		concurrently(t, pulls, func(i int) error {
			time.Sleep(time.Duration(i) * pullSpacing)
			began := time.Now()
			m, err := app.nc.Request("$JS.API.CONSUMER.MSG.NEXT.S.C", nil, testcluster.Patience)
			if err != nil {
				return err
			}
			took := time.Since(began)
			if string(m.Data) != fmt.Sprint(1+i) || took < replicaRoundTrip || took > replicaRoundTrip*3/2 {
				return fmt.Errorf("pull %d got %q after %v", i, m.Data, took)
			}
			return m.Ack()
		})
	})
}

func TestOverlappingDeliveriesThatReachNobodyComeNextInOrder(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		_, app := startDistantConsumer(t, 8, `,"max_deliver":1`)
		for _, inbox := range app.sendPulls("1", "2", "1", "1") {
			check(t, inbox.Unsubscribe())
		}
		time.Sleep(5 * replicaRoundTrip)
		app.expectFirstDeliveries(app.sendPulls("7")[0], 2, 8)
	})
}

func TestOverlappingDeliveriesStayWithinMaxAckPending(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		_, app := startDistantConsumer(t, 8, `,"max_ack_pending":2`)
		inboxes := app.sendPulls("1", "1", "1", "1")
		second := app.next(inboxes[0])
		app.expectFirstDeliveries(inboxes[1], 3, 3)
		time.Sleep(5 * replicaRoundTrip)
		var info api.ConsumerInfo
		app.must("CONSUMER.INFO.S.C", "", &info)
		if info.NumAckPending != 2 || info.NumWaiting != 2 {
			t.Fatalf("%d deliveries are pending, and %d requests wait", info.NumAckPending, info.NumWaiting)
		}
		check(t, second.Ack())
		app.expectFirstDeliveries(inboxes[2], 4, 4)
	})
}

func TestLeaderThatIsCutOffSendsNoOverlappingDelivery(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, app := startDistantConsumer(t, 5, `,"max_deliver":1`)
		c.stallLinksOf(app.server)
		inboxes := app.sendPulls("1", "1", "1", "1")
		time.Sleep(10 * time.Second)
		for i, inbox := range inboxes {
			if m, err := inbox.NextMsg(0); err == nil && m.Header.Get("Status") == "" {
				t.Errorf("pull %d got message %s", i, m.Data)
			}
		}
		other := connect(t, c.except(app.server.Name)[0], "app")
		if got := other.pull("S", "C"); got.Sequence.Stream != 2 || got.NumDelivered != 1 {
			t.Errorf("the next leader delivers %+v", got)
		}
	})
}

func TestStepDownDuringOverlappingDeliveriesServesEveryPull(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const pulls = 40
		_, app := startDistantConsumer(t, 1+pulls, `,"max_deliver":1`)
		concurrently(t, 1+pulls, func(i int) error {
			time.Sleep(time.Duration(i) * pullSpacing)
			if i == pulls/2 {
				_, err := app.nc.Request("$JS.API.STREAM.LEADER.STEPDOWN.S", nil, testcluster.Patience)
				return err
			}
			m, err := app.nc.Request("$JS.API.CONSUMER.MSG.NEXT.S.C", nil, testcluster.Patience)
			if err != nil {
				return err
			}
			_, err = m.Metadata() // fails for a status
			return err
		})
		if leader := app.settled("S").Cluster.Leader; leader == app.server.Name {
			t.Errorf("%s still leads", leader)
		}
	})
}

// With the ack policy "all", the ack of a message that overtakes another would settle one that no client has seen.
func TestOverlappingDeliveryDoesNotOvertakeOneThatReachedNobody(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		_, app := startDistantConsumer(t, 5, "")
		leaving := app.subscribe(nats.NewInbox())
		check(t, leaving.AutoUnsubscribe(1))
		check(t, app.nc.PublishRequest("$JS.API.CONSUMER.MSG.NEXT.S.C", leaving.Subject, []byte("2")))
		time.Sleep(pullSpacing)
		staying := app.sendPulls("3")[0]
		app.expectFirstDeliveries(leaving, 2, 2)
		app.expectFirstDeliveries(staying, 3, 5)
	})
}
