//go:build unix

package differential

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// leadFromFirstServer creates a stream with the consumer C, and makes n0 the leader of both. A second replica is on n1.
func leadFromFirstServer(shop tenant, stream string, replicas int) {
	shop.Helper()
	config := fmt.Sprintf(`{"name":%q,"num_replicas":%d,"placement":{"tags":["r%[2]d"]}}`, stream, replicas)
	shop.await("STREAM.CREATE."+stream, config, hasCurrent(0))
	shop.consumer(stream, "C", "")
	for _, name := range []string{"STREAM.%s." + stream, "CONSUMER.%s." + stream + ".C"} {
		shop.await(fmt.Sprintf(name, "INFO"), "", func(info any) bool {
			isSettled := hasCurrent(replicas - 1)(info)
			if isSettled && !ledBy("n0")(info) {
				_, _ = shop.nc.Request(apiPrefix+fmt.Sprintf(name, "LEADER.STEPDOWN"),
					[]byte(`{"placement":{"preferred":"n0"}}`), time.Second)
			}
			return isSettled && ledBy("n0")(info)
		})
	}
}

// startForShutdown starts three servers. The tag rN selects the first N of them.
func startForShutdown(t *testing.T, program string) (servers []*server.Server) {
	t.Helper()
	tags := []string{"r1", "r2", "r3"}
	for i, s := range newClusterSites(t) {
		config := s.config + fmt.Sprintf("server_tags: [%s]\n", strings.Join(tags[i:], ",")) +
			`lame_duck_grace_period: "1s", lame_duck_duration: "30s"`
		servers = append(servers, server.Start(t, server.Options{Program: program, Config: config}))
	}
	return servers
}

// waitingPull is a request without expiry to the consumer of the stream with so many replicas.
type waitingPull struct {
	replicas, server int
	inbox            *nats.Subscription
}

// pullFromEachServer leaves requests waiting at a new stream, from clients of the servers from first on.
func pullFromEachServer(t *testing.T, servers []*server.Server, first, replicas int) (pulls []waitingPull) {
	t.Helper()
	stream, shop := fmt.Sprint("R", replicas), tenantOf(t, servers[0], "shop")
	leadFromFirstServer(shop, stream, replicas)
	subject := apiPrefix + "CONSUMER.MSG.NEXT." + stream + ".C"
	for i := first; i < len(servers); i++ {
		client := tenant{t, natsgo.Connect(t, servers[i].URL("shop:p"))} // a closed one would drop its messages
		client.awaitInterest(subject)
		pull := waitingPull{replicas, i, natsgo.Subscribe(t, client.nc, nats.NewInbox())}
		client.must(client.nc.PublishRequest(subject, pull.inbox.Subject, []byte("1")))
		pulls = append(pulls, pull)
	}
	shop.await("CONSUMER.INFO."+stream+".C", "", func(info any) bool {
		return number(info, "num_waiting") == uint64(len(pulls))
	})
	return pulls
}

// A request gets a 409. If its stream goes on without the server, the next leader may serve it instead.
func TestWaitingPullsAreAnsweredWhenTheirLeaderStops(t *testing.T) {
	t.Parallel()
	for name, program := range map[string]string{"Trellis": server.Binary(t), "nats-server": referenceBinary} {
		for how, signal := range map[string]syscall.Signal{"SIGTERM": syscall.SIGTERM, "lame duck": syscall.SIGUSR2} {
			t.Run(name+"/"+how, func(t *testing.T) {
				t.Parallel()
				servers := startForShutdown(t, program)
				var pulls []waitingPull
				for replicas := 1; replicas <= 3; replicas++ {
					// Otherwise a client of the stopping server may be reconnecting when its answer is sent.
					first := 1
					if replicas == 1 && signal == syscall.SIGTERM {
						first = 0
					}
					pulls = append(pulls, pullFromEachServer(t, servers, first, replicas)...)
				}
				servers[0].Signal(signal)
				servers[0].Wait()
				shop := tenantOf(t, servers[1], "shop")
				for range 2 {
					awaitResponse(t, shop.nc, "R3", "x", "seq")
				}
				for _, pull := range pulls {
					m, err := pull.inbox.NextMsg(*timeout)
					if err != nil {
						t.Errorf("%d replicas, client of n%d: %v", pull.replicas, pull.server, err)
					} else if m.Header.Get("Status") != "409" && string(m.Data) != "x" {
						t.Errorf("%d replicas, client of n%d: %v %q", pull.replicas, pull.server, m.Header, m.Data)
					}
				}
			})
		}
	}
}
