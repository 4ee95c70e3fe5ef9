//go:build integration

package interop

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// What the tool does with consumers. A step is skipped where the tool is not installed.
func TestConsumersByTool(t *testing.T) {
	t.Run("spec 06 #124 nats consumer commands work", func(t *testing.T) {
		broker := server.Start(t, server.Options{Config: "jetstream { store_dir: data }"})
		nc := natsgo.Connect(t, broker.URL(""))
		js, err := jetstream.New(nc)
		if err != nil {
			t.Fatal(err)
		}
		stream, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}})
		if err != nil {
			t.Fatal(err)
		}
		for range 9 {
			if _, err := js.Publish(t.Context(), "s", []byte("body")); err != nil {
				t.Fatal(err)
			}
		}
		pinned, err := stream.CreateConsumer(t.Context(), jetstream.ConsumerConfig{
			Durable: "P", AckPolicy: jetstream.AckExplicitPolicy, PriorityPolicy: jetstream.PriorityPolicyPinned, PriorityGroups: []string{"a"},
		})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := pinned.Fetch(1, jetstream.FetchPriorityGroup("a")); err != nil {
			t.Fatal(err)
		}
		tool, err := exec.LookPath("nats")
		if err != nil {
			t.Skip("NOT TESTED: nats is missing")
		}
		for _, step := range []struct{ args, want string }{
			{"add S C --pull --ack explicit --defaults", "Unprocessed Messages: 9"},
			{"info S C", "Ack Policy: Explicit"},
			{"next S C --count 2", "cons seq: 2 / str seq: 2 / pending: 7"},
			{"edit S C --description changed -f", "changed"},
			{"pause S C 1h -f", "Paused S > C until"},
			{"info S C", "Paused"},
			{"resume S C -f", "was resumed"},
			{"ls S", "changed"},
			{"report S", "Consumer report for S with 2 consumers"},
			{"unpin S P a -f", "Unpinned client"},
			{"add S D --target to.me --ack none --defaults --deliver all --replay instant --heartbeat 1s --flow-control", "Delivery Subject: to.me"},
			{"rm S C -f", ""},
			{"ls S --names", "D\nP"},
		} {
			command := exec.CommandContext(t.Context(), tool, append([]string{"--server", broker.URL(""), "consumer"}, strings.Fields(step.args)...)...)
			out, err := command.CombinedOutput()
			if err != nil || !strings.Contains(string(out), step.want) {
				t.Errorf("nats consumer %s: %v, without %q\n%s", step.args, err, step.want, out)
			}
		}
	})
}
