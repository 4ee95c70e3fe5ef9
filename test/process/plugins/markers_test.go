//go:build integration

package plugins

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// jsonGuard fails on what is not JSON, then rejects the user eve, and masks the rest.
type jsonGuard struct{}

func (jsonGuard) Describe() transform.Description {
	return transform.Description{
		Name: "guard", Hooks: transform.OnPublish | transform.OnDeliver, Options: option.NewTable(),
		Reads: transform.Payload | transform.Publisher, Writes: transform.Payload,
	}
}

func (g jsonGuard) Open(context.Context, *option.Settings, host.Host) (transform.Transformer, error) {
	return g, nil
}

func (jsonGuard) Transform(_ context.Context, batch *transform.Batch, answer *transform.Answer) error {
	for _, m := range batch.Messages {
		switch {
		case !json.Valid(m.Payload):
			return fmt.Errorf("%q is not JSON", m.Payload)
		case batch.Publisher != nil && batch.Publisher.User == "eve":
			answer.Reject("not for eve")
		default:
			answer.Replace(transform.Change{}.WithPayload([]byte(`"masked"`)))
		}
	}
	return nil
}

func (jsonGuard) Close(context.Context) error { return nil }

func TestMarkersPassTheMaskOfAProcessButNotItsGuard(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{Config: fmt.Sprintf(`jetstream { store_dir: js }
		authorization { users: [{ user: ann, password: p }, { user: eve, password: p }] }
		transforms: [{ name: g, process: %q, args: [guard], on: [publish, deliver], subjects: "$KV.b.>", timeout: 1m }]
		`, program(t))})
	bucket := func(user string) nats.KeyValue {
		js, err := natsgo.Connect(t, s.URL(""), nats.UserInfo(user, "p")).JetStream(nats.MaxWait(server.Patience))
		must(t, err)
		kv, err := js.CreateKeyValue(&nats.KeyValueConfig{Bucket: "b"})
		must(t, err)
		return kv
	}
	ann, eve := bucket("ann"), bucket("eve")
	for range 2 {
		_, err := ann.Create("gone", []byte("1"))
		must(t, err)
		must(t, ann.Delete("gone"))
	}
	_, err := ann.Create("kept", []byte("1"))
	must(t, err)
	if eve.Purge("kept") == nil {
		t.Error("eve has purged a key")
	}
	if keys, err := ann.Keys(); !slices.Equal(keys, []string{"kept"}) {
		t.Errorf("the keys are %q, %v", keys, err)
	}
}
