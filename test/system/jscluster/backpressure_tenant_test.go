//go:build integration

package jscluster

import (
	"context"
	"encoding/json"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	deployapi "github.com/trellismq/trellis/plugins/deployments/api"
	deployclient "github.com/trellismq/trellis/plugins/deployments/client"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wire"
)

// slowMask replaces each payload with "*", and takes this long for it.
type slowMask time.Duration

func (slowMask) Describe() transform.Description {
	return transform.Description{
		Name: "mask", Summary: "masks", Reads: transform.Payload, Writes: transform.Payload, Hooks: transform.OnDeliver,
		Deployable: true, Options: option.NewTable(),
	}
}

func (m slowMask) Open(context.Context, *option.Settings, host.Host) (transform.Transformer, error) {
	return m, nil
}

func (m slowMask) Transform(_ context.Context, batch *transform.Batch, answer *transform.Answer) error {
	time.Sleep(time.Duration(m) * time.Duration(len(batch.Messages)))
	for range batch.Messages {
		answer.Replace(transform.Change{}.WithPayload([]byte("*")))
	}
	return nil
}

func (slowMask) Close(context.Context) error { return nil }

// maskSite is three servers on which the account APP has a slowMask. The second and third have a subscriber to
// "orders", and the third is slower. OTHER imports that subject as a service.
type maskSite struct {
	*cluster
	subscribers []*wire.Conn
}

func startMaskSite(t *testing.T, perMessage time.Duration, budgets string) maskSite {
	s := maskSite{cluster: reserveCluster(t, 3,
		"deployments { accounts: [APP], rollback_window: 0s }", "budgets { max_cpu: -1, "+budgets+" }")}
	sharing := strings.NewReplacer("APP { ", "APP { exports: [{service: orders}], ",
		"OTHER { ", "OTHER { imports: [{service: {account: APP, subject: orders}}], ")
	for i, server := range s.Servers {
		server.Settings.Config = sharing.Replace(server.Settings.Config)
		server.Drivers.Transform = []transform.Driver{slowMask(time.Duration(i*i) * perMessage)}
	}
	s.start()
	request := deployapi.DeployRequest{Name: "mask", Kind: deployapi.Driver, Driver: "mask"}
	check(t, json.Unmarshal([]byte(`{"on": "deliver", "subjects": "orders"}`), &request.Options))
	_, err := deployclient.New(connect(t, s.Servers[0], "app").nc).Deploy(t.Context(), request, nil)
	check(t, err)
	for _, server := range s.Servers[1:] {
		subscriber := s.login(server, "app")
		subscriber.Send("SUB orders 1\r\n")
		subscriber.Sync()
		s.subscribers = append(s.subscribers, subscriber)
	}
	s.Servers[0].AwaitInterest("APP", "orders", len(s.subscribers))
	return s
}

func (s maskSite) login(server *testcluster.Server, user string) *wire.Conn {
	return wire.Ready(s.t, server.Addr, `"user":"`+user+`"`, `"pass":"`+user+`"`)
}

// flood publishes on the first server, and expects each subscriber to get every message masked.
func (s maskSite) flood(user string, messages, perWrite, size int) (wait func()) {
	var clients sync.WaitGroup
	write := strings.Repeat(wire.Pub("orders", strings.Repeat("x", size)), perWrite)
	flood(s.t, s.login(s.Servers[0], user).Raw(), write, messages/perWrite, &clients)
	want := strings.Repeat(wire.Msg("orders", "1", "*"), messages)
	for _, subscriber := range s.subscribers {
		clients.Go(func() {
			got := make([]byte, len(want))
			n, err := io.ReadFull(subscriber.Raw(), got)
			if string(got) != want {
				s.t.Errorf("a subscriber has got %d of %d bytes, beginning with %.40q: %v", n, len(want), got, err)
			}
		})
	}
	return clients.Wait
}

// The publisher is in another account, so it cannot be paused.
func TestABurstOfSmallMessagesFitsATenantsBacklog(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startMaskSite(t, time.Microsecond, testsize.Pick("max_memory: 3MB", "server_memory: 256MB"))
		s.flood("other", testsize.Pick(20_000, 300_000), 2_000, 40)()
	})
}

func TestATenantsBacklogPausesOnlyItsOwnPublishersOnOtherServers(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startMaskSite(t, time.Millisecond, "max_memory: 4MB")
		defer s.flood("app", 400, 1, 32<<10)() // three times the budget
		other := s.login(s.Servers[0], "other")
		for range 20 {
			time.Sleep(17 * time.Millisecond)
			began := time.Now()
			other.Send(wire.Pub("orders", "x"))
			other.Sync()
			other.Sync() // a pause would follow the batch
			if waited := time.Since(began); waited > 5*time.Millisecond {
				t.Errorf("another account has waited %v", waited)
			}
		}
	})
}
