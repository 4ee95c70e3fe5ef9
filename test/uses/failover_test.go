package uses

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
)

// attempt limits one request, which may get no answer during an election.
const attempt = 3 * time.Second

func startCluster(t *testing.T) map[string]*server.Server {
	addresses := []string{freeport.Addr(t), freeport.Addr(t), freeport.Addr(t)}
	routes := `"nats://` + strings.Join(addresses, `", "nats://`) + `"`
	servers := make(map[string]*server.Server)
	for i, address := range addresses {
		name := fmt.Sprint("n", i)
		cluster := fmt.Sprintf("server_name: %s\ncluster { name: C, listen: %q, routes: [%s] }", name, address, routes)
		servers[name] = server.Start(t, server.Options{Config: base + cluster})
	}
	return servers
}

func order(t *testing.T, js nats.JetStreamContext, item string) {
	t.Helper()
	poll.Until(t, func() error {
		_, err := js.Publish("ORDERS", []byte(item), nats.MsgId(item), nats.AckWait(attempt))
		return err
	})
}

func TestReplicatedStreamOutlivesItsLeader(t *testing.T) {
	t.Parallel()
	servers := startCluster(t)
	js := jetStream(t, servers["n0"])
	poll.Until(t, func() error {
		_, err := js.AddStream(&nats.StreamConfig{Name: "ORDERS", Replicas: 3}, nats.MaxWait(attempt))
		return err
	})
	order(t, js, "tea")
	var group *nats.ClusterInfo
	poll.Until(t, func() error {
		info, err := js.StreamInfo("ORDERS", nats.MaxWait(attempt))
		if err != nil {
			return err
		}
		group = info.Cluster
		if len(group.Replicas) != 2 || !group.Replicas[0].Current || !group.Replicas[1].Current {
			return fmt.Errorf("the stream lacks two current followers: %+v", group)
		}
		return nil
	})

	servers[group.Leader].Kill()
	js = jetStream(t, servers[group.Replicas[0].Name])
	order(t, js, "milk")
	for i, want := range []string{"tea", "milk"} {
		var stored *nats.RawStreamMsg
		poll.Until(t, func() (err error) {
			stored, err = js.GetMsg("ORDERS", uint64(i+1), nats.MaxWait(attempt))
			return err
		})
		if string(stored.Data) != want {
			t.Errorf("message %d is %q, want %q", i+1, stored.Data, want)
		}
	}
}
