package differential

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

func TestRepeatedCreateOfAnEphemeralConsumer(t *testing.T) {
	t.Parallel()
	const config = "jetstream { store_dir: store, domain: edge }"
	for name, program := range map[string]string{"Trellis": server.Binary(t), "nats-server": referenceBinary} {
		t.Run(name+" alone", func(t *testing.T) {
			t.Parallel()
			s := server.Start(t, server.Options{Program: program, Config: config})
			// Trellis responds as nats-server 2.15.3 does, the version that it reports.
			createTwice(t, natsgo.Connect(t, s.URL("")), map[string]int{"Trellis": 10148, "nats-server": 0}[name])
		})
		t.Run(name+" in a cluster", func(t *testing.T) {
			t.Parallel()
			_, conns := startEdge(t, program, config, program, program)
			createTwice(t, conns[1], 0)
		})
	}
}

// createTwice repeats the creation of consumers. Only one without a durable name and a threshold may fail.
func createTwice(t *testing.T, nc *nats.Conn, ephemeralError int) {
	js := domain(t, nc, "edge")
	eventually(t, func() error {
		_, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S"})
		return err
	})
	for name, test := range map[string]struct {
		members string
		want    int
	}{
		"a": {"", ephemeralError}, "b": {`,"durable_name":"b"`, 0}, "c": {`,"inactive_threshold":5000000000`, 0},
	} {
		body := fmt.Sprintf(`{"stream_name":"S","action":"create","config":{"name":%q,"ack_policy":"explicit"%s}}`,
			name, test.members)
		for _, want := range []int{0, test.want} {
			var response struct{ Error jetstream.APIError }
			m, err := nc.Request("$JS.API.CONSUMER.CREATE.S."+name, []byte(body), server.Patience)
			if err != nil {
				t.Fatal(err)
			}
			if err := json.Unmarshal(m.Data, &response); err != nil || int(response.Error.ErrorCode) != want {
				t.Errorf("%s: got %s, want error code %d", body, m.Data, want)
			}
		}
	}
}
