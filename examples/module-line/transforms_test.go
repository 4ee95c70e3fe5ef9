package line

import (
	"bytes"
	"context"
	"encoding/json"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/deployments"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/streams"
	sdkhost "github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/storage-drivers/file"
	"github.com/trellismq/trellis/storage-drivers/memory"
)

// slowCall is how long shout takes for the payload "slow".
const slowCall = 20 * time.Millisecond

// shout is a transform that turns payloads into upper case, and rejects "bad".
type shout struct{}

func (shout) Describe() transform.Description {
	return transform.Description{
		Name: "shout", Summary: "upper case", Hooks: transform.OnPublish | transform.OnDeliver,
		Reads: transform.Payload, Writes: transform.Payload, Dependence: transform.OnMessage,
		Options: option.NewTable(), Deployable: true,
	}
}

func (s shout) Open(context.Context, *option.Settings, sdkhost.Host) (transform.Transformer, error) {
	return s, nil
}

func (shout) Close(context.Context) error { return nil }

func (shout) Transform(_ context.Context, b *transform.Batch, a *transform.Answer) error {
	for _, m := range b.Messages {
		switch string(m.Payload) {
		case "bad":
			a.Reject("bad\nword")
			continue
		case "slow":
			time.Sleep(slowCall)
		}
		a.Replace(transform.Change{}.WithPayload(bytes.ToUpper(m.Payload)))
	}
	return nil
}

func TestTransformsApply(t *testing.T) {
	t.Parallel()
	s := start(t, `transforms: [
		{ name: in, driver: shout, on: publish, subjects: a }
		{ name: out, driver: shout, on: deliver, subjects: b, kinds: MODULE }
	]`)
	c := s.dial().exchange("sub a\nsub b\n", "ok", "ok").
		exchange("pub a one\npub a bad\npub a two\n", "msg a ONE", "ok", "error rejected", "msg a TWO", "ok")
	nc := s.nats()
	sub, err := nc.SubscribeSync("b")
	if err != nil || nc.Publish("b", []byte("three")) != nil {
		t.Fatal(err)
	}
	c.exchange("", "msg b THREE")
	if m, err := sub.NextMsg(timeout); err != nil || string(m.Data) != "three" {
		t.Errorf("the NATS client got %v, %v", m, err)
	}
}

// deploy deploys shout for the account of nc.
func deploy(t *testing.T, nc *nats.Conn) {
	t.Helper()
	const request = `{"name": "loud", "kind": "driver", "driver": "shout",
		"options": {"on": "publish", "subjects": "a"}}`
	responses, err := nc.SubscribeSync(nc.NewInbox())
	if err != nil || nc.PublishRequest("$SYS.REQ.PLUGIN.DEPLOY", responses.Subject, []byte(request)) != nil {
		t.Fatal(err)
	}
	for {
		m, err := responses.NextMsg(timeout)
		if err != nil {
			t.Fatal(err)
		}
		var response struct{ Pending, Error any }
		if err := json.Unmarshal(m.Data, &response); err != nil || response.Error != nil {
			t.Fatalf("%s: %v", m.Data, err)
		}
		if response.Pending == nil {
			return
		}
	}
}

func TestClientWaitsForItsAccountsBudget(t *testing.T) {
	t.Parallel()
	stores := host.Drivers{Storage: []storage.Driver{file.Driver{}, memory.Driver{}}}
	s := start(t, `deployments { accounts: ["$G"] }, budgets { max_cpu: 1 }`,
		streams.Module(), deployments.Module(), module.Module{Name: "stores", Drivers: stores})
	deploy(t, s.nats())
	c := s.dial().exchange("sub a\n", "ok")
	began := time.Now()
	c.exchange("pub a slow\n", "msg a SLOW", "ok").exchange("pub a next\n", "msg a NEXT", "ok")
	// At 1 % of a core, the first call has used the budget of 100 times its duration. One second of that is a burst.
	if took, least := time.Since(began), (100*slowCall-time.Second)/2; took < least {
		t.Errorf("the second message has passed after %v, want at least %v", took, least)
	}
}
