package differential

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/freeport"
)

// Two clusters of different programs share the system account and the domain over leaf node connections.
func TestMixedLeafClustersDoNotExtendTheDomain(t *testing.T) {
	t.Parallel()
	inBothRoles(t, func(t *testing.T, first, second string) {
		hubs, spokes := []*clusterSlot{newSlot(t), newSlot(t)}, []*clusterSlot{newSlot(t), newSlot(t)}
		config := func(name string, i int) string {
			return fmt.Sprintf("server_name: %s%d\n", name, i) +
				strings.Replace(jetStreamAccounts, "store_dir: js", "store_dir: js, domain: d", 1)
		}
		address := freeport.Addr(t)
		hubs[0].start(t, first, config("hub", 0)+fmt.Sprintf("\nleafnodes { listen: %q }", address), hubs...)
		hubs[1].start(t, first, config("hub", 1), hubs...)
		remotes := fmt.Sprintf(`
leafnodes { reconnect: "50ms", remotes: [
  {url: "nats://sys:p@%[1]s", account: SYS, first_info_timeout: "30s"}
  {url: "nats://shop:p@%[1]s", account: SHOP, first_info_timeout: "30s"}
] }`, address)
		for i, s := range spokes {
			s.options = "name: EDGE"
			s.start(t, second, config("spoke", i)+remotes, spokes...)
		}

		sides := map[string]*nats.Conn{"hub": hubs[0].as(t, "shop"), "spoke": spokes[0].as(t, "shop")}
		for name, nc := range sides {
			retryJetStream(t, nc, func(ctx context.Context, js jetstream.JetStream) error {
				_, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "S", Subjects: []string{name}, Replicas: 2})
				return err
			})
		}
		for name, other := range map[string]string{"hub": "spoke", "spoke": "hub"} {
			retryJetStream(t, sides[other], func(ctx context.Context, js jetstream.JetStream) error {
				_, err := js.Publish(ctx, name, nil, jetstream.WithMsgID("1"))
				return err
			})
			retryJetStream(t, sides[name], func(ctx context.Context, js jetstream.JetStream) error {
				s, err := js.Stream(ctx, "S")
				if err == nil && (s.CachedInfo().Config.Subjects[0] != name || s.CachedInfo().State.Msgs != 1) {
					return fmt.Errorf("the %s has the stream %+v", name, s.CachedInfo())
				}
				return err
			})
		}

		const warning = "is a nats-server, whose clustering protocol differs"
		ours := hubs[0] // it has a connection of each spoke
		if first == referenceBinary {
			ours = spokes[0]
		}
		ours.WaitFor(warning)
		if n := countLines(ours, warning); n != 1 {
			t.Errorf("the warning was logged %d times", n)
		}
		for _, s := range spokes {
			if countLines(s, "Extending JetStream domain") > 0 {
				t.Error("a spoke has tried to extend the domain")
			}
		}
	})
}

func retryJetStream(t *testing.T, nc *nats.Conn, try func(context.Context, jetstream.JetStream) error) {
	t.Helper()
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	eventually(t, func() error {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		return try(ctx, js)
	})
}

func countLines(s *clusterSlot, text string) (n int) {
	for _, line := range s.Log() {
		if strings.Contains(line.Text, text) {
			n++
		}
	}
	return n
}
