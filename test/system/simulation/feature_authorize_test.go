//go:build simulation

package simulation

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
)

var _ = register(&features, feature{
	name: "authorize", share: 0.2, start: startAuthorize,
	config: func(_ *world, c *configuration) {
		c.top = append(c.top, `auth: [{ driver: userpass }, { driver: policy, recheck: "2s" }]`)
		c.users = append(c.users, `{user: guest, password: guest, permissions {
  publish { authorize: "ROOMS.*" }, subscribe { allow: "_INBOX.>", authorize: "ROOMS.*" } }}`)
	},
})

var _ = register(&faults, action{
	name: "policy outage", share: 0.8, run: stopPolicy, applies: func(w *world) bool { return w.uses("authorize") },
})

// closedRoom is the key that the policy refuses.
const closedRoom = "c"

func stopPolicy(w *world, d dice) {
	if !w.policyDown.CompareAndSwap(false, true) {
		return
	}
	defer w.fault("policy outage", "for all servers")()
	d.sleep(time.Second, 8*time.Second)
	w.policyDown.Store(false)
	for _, s := range w.servers {
		s.askPolicy()
	}
}

// askPolicy makes a server decide a subject, because doctor reports an outage until then.
func (s *server) askPolicy() {
	conn, err := s.connectOnce("guest")
	if err != nil {
		return // it starts afresh
	}
	defer conn.Close()
	_, _ = conn.SubscribeSync("ROOMS.test") // these fail only if the server stops
	_ = conn.FlushTimeout(requestTimeout)
}

// policyDriver stands for a backend that decides on subjects. It accepts no login.
type policyDriver struct {
	auth.NoAccounts
	auth.NoTick
	w *world
}

func (policyDriver) Describe() auth.Description {
	return auth.Description{
		Name: "policy", Summary: "all rooms but one", Options: option.NewTable(), Capabilities: auth.Authorizes,
	}
}

func (p policyDriver) Open(context.Context, *option.Settings, host.Host) (auth.Authenticator, error) {
	return p, nil
}

func (policyDriver) Close(context.Context) error { return nil }

func (policyDriver) Authenticate(context.Context, *auth.Attempt) (auth.Verdict, error) {
	return auth.Verdict{Outcome: auth.NotMine}, nil
}

func (p policyDriver) Authorize(_ context.Context, r *auth.Request) (auth.Decision, error) {
	time.Sleep(poll / 5)
	switch {
	case p.w.policyDown.Load():
		return auth.Decision{}, errors.New("the backend is down")
	case r.Wildcard, strings.HasSuffix(r.Subject, "."+closedRoom):
		return auth.Decision{Outcome: auth.Reject}, nil
	}
	return auth.Decision{Outcome: auth.Accept}, nil
}

// rooms has guests, who must get into all rooms but one, and members, who publish to every room.
type rooms struct {
	*stream
	forbidden sync.Map // the IDs of the guests' messages for the closed room
}

func startAuthorize(w *world, d dice) {
	r := &rooms{stream: w.addStream(d, jetstream.StreamConfig{Name: "ROOMS"})}
	r.startPublisher(d)
	r.startReplays(d)
	guest := w.connectAs(d, "guest") // it subscribes again after each reconnect
	for _, subject := range []string{r.name + ".*", r.name + "." + closedRoom} {
		_, err := guest.Conn().Subscribe(subject, func(m *nats.Msg) {
			w.violate(misdelivered, "a guest has got a message on %s through %s", m.Subject, subject)
		})
		must(err)
	}
	w.repeat("guests", poll, time.Second, func(d dice) {
		_ = r.visit(d, r.newMessage(d)) // it may fail during faults
	})
	w.finally("a guest to use a room", r.unlessForfeited(func() error {
		m := r.newMessage(d)
		for m.Key == closedRoom {
			m = r.newMessage(d)
		}
		return r.visit(d, m)
	}))
	w.finally("the closed room to have no guest's message", r.unlessForfeited(func() error {
		return r.read(w.admin, func(_ uint64, m jetstream.Msg) {
			id := r.verify(m.Subject(), m.Data()).ID
			if _, found := r.forbidden.Load(id); found {
				w.violate(misdelivered, "%s is stored, although the policy refuses it", id)
			}
		})
	}))
}

// visit subscribes to a room on a new connection, and must get its own message, once that is acknowledged.
func (r *rooms) visit(d dice, m message) error {
	conn, err := pick(d, r.w.servers...).connectOnce("guest")
	if err != nil {
		return err
	}
	defer conn.Close()
	if m.Key == closedRoom {
		r.forbidden.Store(m.ID, true)
	}
	own, err := conn.SubscribeSync(r.name + "." + m.Key)
	if err != nil {
		return err
	}
	js, err := jetstream.New(conn, jetstream.WithDefaultTimeout(time.Second))
	must(err)
	if err := r.publish(js, m); err != nil {
		return err
	}
	for {
		got, err := own.NextMsg(poll)
		if err != nil || r.verify(got.Subject, got.Data).ID == m.ID {
			return err
		}
	}
}
