//go:build simulation

package simulation

import (
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
)

var _ = register(&features,
	feature{
		name: "imports", share: 0.2, start: startImports, config: configureImports,
		covers: []string{
			"hook export", "hook import", "hook deliver",
			"source core/delivery/deferred_queue.go",
		},
	},
	feature{
		name: "masks", share: 0.15, start: startMasks,
		covers: []string{"hook deliver"},
		config: func(_ *world, c *configuration) { // a slow mask would make a replay outlast its pull requests
			c.transforms = append(c.transforms, `{ name: hide, driver: stamp, on: deliver, subjects: "MASKED.*" }`)
		},
	},
)

var _ = register(&scripts,
	script{name: "stamp", handle: stampCard},
	script{name: "slow_stamp", waits: true, handle: func(c call) error {
		time.Sleep(poll / 5)
		return stampCard(c)
	}},
)

// stampCard adds the name of the hook to the card.
func stampCard(c call) error {
	c.setCard(parseMessage(c.Payload).Card + " " + c.hook.String())
	return nil
}

// stamp returns a transform that stamps the cards of the feed. If it is slow, routes must not wait for it.
func (w *world) stamp(name, hook, account string) string {
	driver := pick(w.dice("driver of "+name), "stamp", "slow_stamp")
	const entry = `{ name: %s, driver: %s, on: %s, subjects: "feed.*", accounts: %s }`
	return fmt.Sprintf(entry, name, driver, hook, account)
}

func configureImports(w *world, c *configuration) {
	c.app = append(c.app, `exports: [{ stream: "feed.*" }]`)
	c.accounts = append(c.accounts, `PARTNER { users: [{user: partner, password: partner}]
  imports: [{ stream { account: APP, subject: "feed.*" } }] }`)
	c.transforms = append(c.transforms,
		w.stamp("leaving", "export", "APP"),
		w.stamp("entering", "import", "PARTNER"),
		w.stamp("arriving", "deliver", "PARTNER"))
}

// startImports adds a subscriber in another account. Each message that it gets has passed each hook once, whichever
// servers it has crossed, and none comes twice.
func startImports(w *world, d dice) {
	l := w.newLedger("feed")
	l.transformed = func(_ time.Time, card string) bool { return card == "4111 export import deliver" }
	var arrived sync.Map
	_, err := w.connectAs(d, "partner").Conn().Subscribe("feed.*", func(m *nats.Msg) {
		id := l.verify(m.Subject, m.Data).ID
		if _, repeated := arrived.LoadOrStore(id, true); repeated {
			w.violate(duplicated, "the partner has received %s twice", id)
		}
	})
	must(err)
	time.Sleep(poll) // the other servers learn of the subscription
	conn := w.connect(d).Conn()
	send := func() error {
		m := l.newMessage(d)
		err := conn.Publish("feed."+m.Key, m.payload())
		return retry(time.Second, func() error {
			if _, found := arrived.Load(m.ID); !found {
				return fmt.Errorf("the partner lacks %s, whose publish has returned %v", m.ID, err)
			}
			return nil
		})
	}
	w.repeat("feed", poll/10, 2*poll, func(dice) {
		if err := send(); err != nil && !w.disturbed.Load() {
			w.violate(lost, "%v", err)
		}
	})
	w.finally("a message to cross the import", send)
}

// startMasks adds a stream whose readers get each message only through a transform.
func startMasks(w *world, d dice) {
	st := w.addFixedStream(listening("MASKED"))
	st.transformed = func(_ time.Time, card string) bool { return card == "4111 deliver" }
	st.startConsumer(d, "reader")
	st.startPublisher(d)
	st.startReplays(d)
}
