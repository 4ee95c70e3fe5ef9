//go:build integration

package jscluster

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// wordSplitter is a transform that makes a message of each word.
type wordSplitter struct{}

func (wordSplitter) Describe() transform.Description {
	return transform.Description{
		Name: "words", Summary: "splits", Reads: transform.Payload, Writes: transform.Payload,
		Hooks: transform.OnPublish | transform.OnIngest, Expansion: 8, Options: option.NewTable(),
	}
}

func (s wordSplitter) Open(context.Context, *option.Settings, host.Host) (transform.Transformer, error) {
	return s, nil
}

func (wordSplitter) Transform(_ context.Context, batch *transform.Batch, answer *transform.Answer) error {
	for _, m := range batch.Messages {
		var parts []transform.Change
		for word := range bytes.FieldsSeq(m.Payload) {
			parts = append(parts, transform.Change{}.WithPayload(word))
		}
		answer.Replace(parts...)
	}
	return nil
}

func (wordSplitter) Close(context.Context) error { return nil }

func TestForwardStoresEachPartOfASplitOnce(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := reserveStandalones(t, 1, `transforms: [{ name: words, driver: words, on: publish, subjects: "T.>" }]`)
		drivers := testcluster.Drivers()
		drivers.Transform = append(drivers.Transform, wordSplitter{})
		c.Servers[0].Drivers = &drivers
		app := connect(t, c.start().Servers[0], "app")
		app.putStream("S", `,"retention":"workqueue"`)
		app.putStream("T", `,"max_msgs":2,"discard":"new","duplicate_window":1000000000`)
		app.putConsumer("S", "up", forwardToT+"}")
		app.storeAll("S.a", "a b c")
		time.Sleep(3 * time.Second)
		app.awaitMessages("S", 1)

		app.must("STREAM.UPDATE.T", streamConfig("T", 1, ""), nil)
		app.awaitMessages("S", 0)
		app.awaitPayloads("T", "a", "b", "c")
	})
}

func TestForwardTakesADropForARefusal(t *testing.T) {
	test := func(t *testing.T, from, to *client) {
		to.putStream("T", "")
		from.putStream("DEAD", "")
		from.putConsumer("S", "up", forwardToT+andDeadOnes+`,"max_ack_pending":1`)
		from.storeAll("S.noise", "noise")
		from.storeAll("S.a", "next")
		to.awaitPayloads("T", "next")
		from.awaitPayloads("DEAD", "noise")
		if reason := from.storedMessages("DEAD")[0].Header.Get("Trellis-Reason"); !strings.Contains(reason, "dropped") {
			t.Errorf("the reason is %q", reason)
		}
	}
	for _, hook := range []string{"publish", "ingest"} {
		config := `transforms: [{ name: quiet, driver: rule, subjects: "T.noise", on: ` + hook + `
			config { rules: [{ drop: true }] } }]`
		t.Run(hook, func(t *testing.T) {
			withWorkQueue(t, config, func(t *testing.T, app *client) { test(t, app, app) })
		})
		t.Run(hook+" on a hub", func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				hub, site, _ := startLeafPair(t, config)
				site.putStream("S", "")
				test(t, site, hub)
			})
		})
	}
}

func TestForwardTakesAVerdictBetweenAccountsForARefusal(t *testing.T) {
	test := func(t *testing.T, hook, rule, want string) {
		config := fmt.Sprintf(`jetstream { store_dir: %q }
			transforms: [{ name: t, on: %s, driver: rule, subjects: "T.noise", config { rules: [{ %s }] } }]
			accounts {
			  HUB { jetstream: enabled, users: [{ user: hub, password: hub }], exports: [{ service: "T.>" }] }
			  APP { jetstream: enabled, users: [{ user: app, password: app }]
			    imports: [{ service: { account: HUB, subject: "T.>" } }] }
			}`, t.TempDir(), hook, rule)
		s := testcluster.Start(t, testcluster.Options{}).Add(testcluster.Settings{Standalone: true, Config: config})
		app, hub := connect(t, s, "app"), connect(t, s, "hub")
		hub.putStream("T", "")
		app.putStream("S", "")
		app.putStream("DEAD", "")
		app.putConsumer("S", "up", forwardToT+andDeadOnes+`,"max_ack_pending":1`)
		app.storeAll("S.noise", "noise")
		app.storeAll("S.a", "next")
		hub.awaitPayloads("T", "next")
		app.awaitPayloads("DEAD", "noise")
		if reason := app.storedMessages("DEAD")[0].Header.Get("Trellis-Reason"); !strings.Contains(reason, want) {
			t.Errorf("the reason is %q", reason)
		}
	}
	for _, hook := range []string{"export", "import"} {
		for rule, want := range map[string]string{"drop: true": "dropped", `reject: "unfit"`: "unfit"} {
			t.Run(hook+" "+want, func(t *testing.T) {
				vnet.Test(t, func(t *testing.T) { test(t, hook, rule, want) })
			})
		}
	}
}

func TestTransformCannotHideWhichConsumerMadeACopy(t *testing.T) {
	for _, hook := range []string{"publish", "ingest"} {
		config := `transforms: [{ name: strip, driver: rule, subjects: ["T.>", "DEAD.>"], on: ` + hook + `
			config { rules: [{ remove_headers: ["Trellis-Forwarded", "Trellis-Consumer"] }] } }]`
		t.Run(hook, func(t *testing.T) {
			withWorkQueue(t, config, func(t *testing.T, app *client) {
				app.putStream("T", `,"max_msgs":20,"discard":"new"`)
				app.putStream("DEAD", "")
				app.putConsumer("S", "up", forwardToT+andDeadOnes)
				app.putConsumer("T", "back", `"metadata":{"trellis.forward":"S.back"}`)
				app.storeAll("S.a", "1")
				app.awaitPayloads("DEAD", "1")
				app.awaitPayloads("T", "1")
				got := app.storedMessages("DEAD")[0].Header
				if got.Get("Trellis-Consumer") != "up" || !strings.Contains(got.Get("Trellis-Reason"), "cycle") {
					t.Errorf("the dead letter has the headers %v", got)
				}
			})
		})
	}
}
