//go:build integration

package mesh

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// sameNames is three domains that each have a work queue JOBS with a consumer W, which has delivered one job.
type sameNames struct {
	t       *testing.T
	servers []*member // the hub first
	conns   []*nats.Conn
}

func startSameNames(t *testing.T, consumer string) *sameNames {
	c, d := network(t, nil), &sameNames{t: t}
	config := func(i int) string { return fmt.Sprintf("jetstream { domain: d%d, store_dir: %q }", i, t.TempDir()) }
	hub, address := addHub(c, config(0), "")
	d.servers = []*member{hub, addSpoke(c, config(1), remote(address, "")), addSpoke(c, config(2), remote(address, ""))}
	for i, s := range d.servers {
		nc := s.Connect()
		d.conns = append(d.conns, nc)
		call(t, nc, "$JS.API.STREAM.CREATE.JOBS",
			fmt.Sprintf(`{"name":"JOBS","subjects":["jobs.%d"],"retention":"workqueue"}`, i))
		has(t, call(t, nc, "$JS.API.CONSUMER.CREATE.JOBS.W",
			`{"stream_name":"JOBS","config":{"durable_name":"W",`+fmt.Sprintf(consumer, i)+`}}`), "error", nil)
		has(t, call(t, nc, fmt.Sprint("jobs.", i), "job"), "seq", 1)
	}
	return d
}

// awaitConsumers waits until every server's messages reach the consumers of the two others.
func (d *sameNames) awaitConsumers(subject string) {
	d.servers[0].AwaitLeafInterest(subject, 2)
	d.servers[1].AwaitLeafInterest(subject, 1)
	d.servers[2].AwaitLeafInterest(subject, 1)
}

// expectJobs checks the number of jobs in each domain, after the earlier messages of a client have reached its stream.
func (d *sameNames) expectJobs(from *nats.Conn, want ...int) {
	d.t.Helper()
	for i, jobs := range want {
		var ack object
		poll.Until(d.t, func() error { // the stream handles this in order with the acknowledgements
			m := nats.NewMsg(fmt.Sprint("jobs.", i))
			m.Header.Set("Nats-Expected-Last-Sequence", "99")
			response, err := from.RequestMsg(m, testcluster.Patience)
			if err == nil {
				ack = decodeObject(d.t, response.Data)
			}
			return err
		})
		has(d.t, ack, "seq", 0)
		poll.Until(d.t, func() error {
			state := call(d.t, d.conns[i], "$JS.API.STREAM.INFO.JOBS", "")["state"].(object)
			if fmt.Sprint(state["messages"]) != fmt.Sprint(jobs) {
				return fmt.Errorf("domain %d has %v jobs, want %d", i, state["messages"], jobs)
			}
			return nil
		})
	}
}

func TestAckCountsOnlyInTheDomainOfItsDelivery(t *testing.T) {
	vnet.Test(t, testAckCountsOnlyInTheDomainOfItsDelivery)
}

func testAckCountsOnlyInTheDomainOfItsDelivery(t *testing.T) {
	for _, policy := range []string{"+ACK", "+TERM", "+NXT"} {
		t.Run(policy, func(t *testing.T) {
			d := startSameNames(t, `"ack_policy":"explicit","ack_wait":3600000000000,"description":"%d"`)
			var jobs []*nats.Msg
			for _, nc := range d.conns {
				jobs = append(jobs, must(nc.Request("$JS.API.CONSUMER.MSG.NEXT.JOBS.W", nil, testcluster.Patience))(t))
			}
			const acks = "$JS.ACK.JOBS.W.*.*.*.*.*"
			d.awaitConsumers(acks)
			natsgo.Publish(t, d.conns[1], jobs[1].Reply, policy)
			d.expectJobs(d.conns[1], 1, 0, 1)

			t.Log("After a restart, only the store knows the time of the pending job.")
			d.servers[2].Stop()
			d.servers[0].AwaitLeafs(1)
			d.servers[2].Start()
			d.conns[2] = d.servers[2].Connect()
			d.awaitConsumers(acks)
			natsgo.Publish(t, d.conns[0], jobs[0].Reply, policy)
			d.expectJobs(d.conns[0], 0, 0, 1)
			natsgo.Publish(t, d.conns[0], jobs[2].Reply, policy)
			d.expectJobs(d.conns[0], 0, 0, 0)
		})
	}
}

func TestFlowControlAckCountsOnlyInItsDomain(t *testing.T) {
	vnet.Test(t, testFlowControlAckCountsOnlyInItsDomain)
}

func testFlowControlAckCountsOnlyInItsDomain(t *testing.T) {
	d := startSameNames(t, `"ack_policy":"flow_control","deliver_subject":"out.%d","max_ack_pending":1`)
	var requests []string
	for i, nc := range d.conns {
		sub := natsgo.Subscribe(t, nc, fmt.Sprint("out.", i))
		natsgo.Expect(t, sub, fmt.Sprint("jobs.", i), "job")
		requests = append(requests, natsgo.Expect(t, sub, sub.Subject, "").Reply)
	}
	d.awaitConsumers("$JS.FC.JOBS.W.*")
	response := &nats.Msg{
		Subject: requests[1], Header: nats.Header{"Nats-Last-Stream": {"1"}, "Nats-Last-Consumer": {"1"}},
	}
	if err := d.conns[1].PublishMsg(response); err != nil {
		t.Fatal(err)
	}
	d.expectJobs(d.conns[1], 1, 0, 1)
}
