package stantest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/stan.go"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/testcluster"
)

// obedient is a transform that does what a payload says, and otherwise writes it in upper case.
type obedient struct{ failures *atomic.Int64 }

func (obedient) Describe() transform.Description {
	parts := transform.Subject | transform.Payload
	return transform.Description{
		Name: "obedient", Summary: "obeys payloads", Reads: parts, Writes: parts, Expansion: 2,
		Options: option.NewTable(), Hooks: transform.OnPublish | transform.OnIngest | transform.OnDeliver,
	}
}

func (o obedient) Open(context.Context, *option.Settings, host.Host) (transform.Transformer, error) {
	return o, nil
}

func (o obedient) Transform(_ context.Context, batch *transform.Batch, answer *transform.Answer) error {
	to := func(payload string) transform.Change { return transform.Change{}.WithPayload([]byte(payload)) }
	for _, m := range batch.Messages {
		switch payload := string(m.Payload); {
		case payload == "drop":
			answer.Drop()
		case payload == "reject":
			answer.Reject("as told")
		case payload == "scatter":
			answer.Replace(transform.Change{}, transform.Change{}.WithSubject([]byte("t.moved")))
		case payload == "split":
			answer.Replace(to("first"), to("second"))
		case payload == "move":
			answer.Replace(transform.Change{}.WithSubject([]byte("t.moved")))
		case payload == "fail twice" && o.failures.Add(1) <= 2:
			return errors.Join(transform.ErrUnavailable, errors.New("as told"))
		default:
			answer.Replace(to(strings.ToUpper(payload)))
		}
	}
	return nil
}

func (obedient) Close(context.Context) error { return nil }

// withTransform returns a client of a server whose channels t.> pass the obedient transform at one hook.
func withTransform(t *testing.T, hook, streaming string) stan.Conn {
	s, drivers := testcluster.Start(t, testcluster.Options{}).Reserve(), testcluster.Drivers()
	drivers.Transform = append(drivers.Transform, obedient{new(atomic.Int64)})
	s.Drivers, s.Settings = &drivers, testcluster.Settings{Standalone: true, Config: fmt.Sprintf(`
		transforms: [{name: obedient, driver: obedient, on: %s, subjects: "t.>"}]
		jetstream {}
		streaming { %s }`, hook, streaming)}
	s.Start()
	return connect(t, s.URL(), "me")
}

// expectData checks the next messages, each written as its sequence and data.
func (r *receiver) expectData(want ...string) {
	r.Helper()
	for _, text := range want {
		m := r.next()
		equal(r, "message", fmt.Sprintf("%d %s", m.Sequence, m.Data), text)
	}
}

// kindsOfChannel has the options that make t.a an ordinary channel, a bridged one, and one whose bridge logs in.
var kindsOfChannel = map[string]string{
	"plain": "", "bridged": `bridge { "t.a": A }`, "bridged as a client": `user: any, bridge { "t.a": A }`,
}

func TestTransformsOfPublishes(t *testing.T) {
	tests := map[string]func(*testing.T){
		"publish can move a message to another channel, and ingest cannot": func(t *testing.T) {
			for hook, channel := range map[string]string{"publish": "t.moved", "ingest": "t.a"} {
				sc := withTransform(t, hook, "")
				live := subscribe(t, sc, channel, "")
				must(t, sc.Publish("t.a", []byte("move")))
				live.expectData("1 move")
			}
		},
		"a publish fails if its first part does": func(t *testing.T) {
			sc := withTransform(t, "publish", `bridge { "t.a": A }`)
			must(t, sc.Publish("t.a", []byte("one")))
			js, err := sc.NatsConn().JetStream()
			must(t, err)
			info, err := js.StreamInfo("A")
			must(t, err)
			info.Config.MaxMsgSize = 1
			_, err = js.UpdateStream(&info.Config)
			must(t, err)
			if sc.Publish("t.a", []byte("scatter")) == nil {
				t.Error("the publish is acknowledged")
			}
		},
		"many publishes keep their order": func(t *testing.T) {
			sc := withTransform(t, "publish", "")
			live := subscribe(t, sc, "t.a", "")
			const count = 600
			for i := 1; i <= count; i++ {
				_, err := sc.PublishAsync("t.a", fmt.Append(nil, "m", i), nil)
				must(t, err)
			}
			for i := 1; i <= count; i++ {
				live.expectData(fmt.Sprint(i, " M", i))
			}
		},
	}
	for _, hook := range []string{"publish", "ingest"} {
		tests[hook+" changes, drops, rejects and splits"] = func(t *testing.T) {
			sc := withTransform(t, hook, "")
			wantError(t, sc.Publish("t.a", []byte("reject")), "stan: rejected by obedient: as told")
			for _, payload := range []string{"drop", "one", "split"} {
				must(t, sc.Publish("t.a", []byte(payload)))
			}
			subscribe(t, sc, "t.a", "", stan.DeliverAllAvailable()).expectData("1 ONE", "2 first", "3 second")
			must(t, sc.Publish("other", []byte("drop")))
			subscribe(t, sc, "other", "", stan.DeliverAllAvailable()).expectData("1 drop")
		}
	}
	for kind, options := range kindsOfChannel {
		tests["on_drop acknowledges a drop on a channel that is "+kind] = func(t *testing.T) {
			sc := withTransform(t, "ingest, on_drop: ack", options)
			must(t, sc.Publish("t.a", []byte("drop")))
			must(t, sc.Publish("t.a", []byte("one")))
			subscribe(t, sc, "t.a", "", stan.DeliverAllAvailable()).expectData("1 ONE")
		}
		tests["publish runs once on a channel that is "+kind] = func(t *testing.T) {
			sc := withTransform(t, "publish", options)
			wantError(t, sc.Publish("t.a", []byte("reject")), "stan: rejected by obedient: as told")
			must(t, sc.Publish("t.a", []byte("split")))
			subscribe(t, sc, "t.a", "", stan.DeliverAllAvailable()).expectData("1 first", "2 second")
		}
	}
	runVirtual(t, tests)
}

func TestTransformsOfDeliveries(t *testing.T) {
	publish := func(t *testing.T, sc stan.Conn, payloads ...string) {
		for _, payload := range payloads {
			must(t, sc.Publish("t.a", []byte(payload)))
		}
	}
	tests := map[string]func(*testing.T){
		"a failure is retried": func(t *testing.T) {
			sc := withTransform(t, "deliver", "")
			publish(t, sc, "one", "fail twice", "three")
			subscribe(t, sc, "t.a", "", stan.DeliverAllAvailable()).expectData("1 ONE", "2 FAIL TWICE", "3 THREE")
		},
		"redeliveries are transformed, and parts share their sequence": func(t *testing.T) {
			sc := withTransform(t, "deliver", "")
			live := subscribe(t, sc, "t.a", "", stan.SetManualAckMode(), stan.AckWait(time.Second), stan.MaxInflight(1))
			publish(t, sc, "drop", "split")
			live.expectData("2 first", "2 second", "2 first", "2 second")
		},
	}
	for kind, options := range kindsOfChannel {
		tests["dropped and rejected messages do not stall a channel that is "+kind] = func(t *testing.T) {
			sc := withTransform(t, "deliver", options)
			live := subscribe(t, sc, "t.a", "", stan.MaxInflight(1))
			publish(t, sc, "drop", "drop", "one", "reject", "two", "drop")
			live.expectData("3 ONE", "5 TWO")
			late := subscribe(t, sc, "t.a", "", stan.DeliverAllAvailable())
			publish(t, sc, "three")
			late.expectData("3 ONE", "5 TWO", "7 THREE")
			live.expectData("7 THREE")
		}
	}
	runVirtual(t, tests)
}

func TestRejectedChannelMessagesAreCopied(t *testing.T) {
	onVirtualTime(t, testRejectedChannelMessagesAreCopied)
}

func testRejectedChannelMessagesAreCopied(t *testing.T) {
	for _, hook := range []string{"publish", "ingest"} {
		sc := withTransform(t, hook+", rejects_to: dead, rejects_payload: original", "")
		dead := natsgo.Subscribe(t, sc.NatsConn(), "dead")
		if err := sc.Publish("t.a", []byte("reject")); err == nil {
			t.Fatal("the publish succeeded")
		}
		header := natsgo.Expect(t, dead, "dead", "reject").Header
		equal(t, hook, header.Get("Trellis-Subject")+" "+header.Get("Trellis-Reason"), "t.a as told")
	}
}
