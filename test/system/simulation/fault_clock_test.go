//go:build simulation

package simulation

import (
	"context"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

var (
	_ = register(&faults, action{name: "wrong clock", share: 0.4, run: setClock})
	_ = register(&features, feature{name: "expiry", share: 0.3, start: startExpiry})
)

// setClock makes a server's clock wrong for a while. A server that starts with its clock ahead may have to take that
// for downtime, so all jumps of a run together stay well within the duplicate window.
func setClock(w *world, d dice) {
	s := w.atMoment(d, func(*server) {})
	offset := pick(d, -time.Hour, -3*time.Second, 3*time.Second, time.Hour)
	defer w.fault("wrong clock", "%s by %v", s, offset)()
	s.clock.Set(offset)
	d.sleep(poll, 10*time.Second)
	s.clock.Set(0)
}

const expiringStream = "EXPIRING"

// startExpiry adds a stream whose messages must all expire, by its maximum age or by their own TTL.
func startExpiry(w *world, d dice) {
	const lifetime = 2 * time.Second
	config := jetstream.StreamConfig{Name: expiringStream, Replicas: w.replicas(d), AllowMsgTTL: d.chance(0.5)}
	var options []jetstream.PublishOpt
	if config.AllowMsgTTL {
		options = append(options, jetstream.WithMsgTTL(lifetime))
	} else {
		config.MaxAge = lifetime
	}
	config.Metadata = w.anyStore(d)
	w.await("the creation of "+config.Name, func() error {
		_, err := w.admin.CreateStream(context.Background(), config)
		return err
	})
	st, js := w.adopt(config), w.connect(d)
	w.repeat("publisher "+st.name, 50*time.Millisecond, 2*time.Second, func(dice) {
		_, _ = js.Publish(context.Background(), st.name, nil, options...) // it may fail during faults
	})
	w.finally(st.name+" to run empty", st.unlessForfeited(st.empty))
}
