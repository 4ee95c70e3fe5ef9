//go:build integration

package mqtt

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	core "github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// clientEvent is an event without the fields that a model cannot know.
type clientEvent struct {
	Type, Server, Account, User, Address string
	Connection                           string `json:"connection_type"`
	ClientID                             string `json:"client_id"`
	Subject, Topic, Queue, Reason        string
	Replaced                             bool
}

var allEvents = []string{"connect", "disconnect", "subscribe", "unsubscribe"}

const historySteps = 80

// eventServer is a server with the listeners of all protocols.
type eventServer struct {
	*testcluster.Server
	base, mqtt, webSocket string
}

// visitor is one connection of a history, with a user of its own.
type visitor struct {
	about  clientEvent
	server *eventServer
	nats   *nats.Conn
	mqtt   *Client
	subs   []subscribed
	// tookOver is set if it has replaced another connection. A second takeover so soon would be refused.
	tookOver bool
}

type subscribed struct {
	event clientEvent
	end   func()
}

// eventHistory acts at random, and models the events. Account A always has all of them, and B those of the last reload.
type eventHistory struct {
	*rand.Rand
	t       *testing.T
	cluster *testcluster.Cluster
	servers []*eventServer
	chosen  map[string][]string
	step    int
	open    []*visitor
	want    map[string][]clientEvent // by user
}

func TestClientEventsFollowTheModel(t *testing.T) {
	for seed := range uint64(testsize.Pick(1, 20)) {
		for _, servers := range []int{1, 3} {
			t.Run(fmt.Sprintf("seed %d on %d servers", seed, servers), func(t *testing.T) {
				vnet.Test(t, func(t *testing.T) { runEventHistory(t, seed, servers) })
			})
		}
	}
}

func runEventHistory(t *testing.T, seed uint64, servers int) {
	h := &eventHistory{
		Rand: rand.New(rand.NewPCG(seed, uint64(servers))), t: t, want: make(map[string][]clientEvent),
		chosen: map[string][]string{"A": allEvents},
	}
	h.start(servers)
	actions := []func(*visitor){h.subscribe, h.subscribe, h.unsubscribe, h.leave, h.kick, h.takeOver, h.comeBack}
	for h.step = range historySteps {
		switch {
		case h.step%15 == 7:
			h.reload()
		case len(h.open) < 3 || h.IntN(4) == 0:
			h.connect([]string{"A", "B"}[h.IntN(2)], []string{"STANDARD", "WEBSOCKET", "MQTT", "MQTT"}[h.IntN(4)],
				fmt.Sprintf("device \"%d\"", h.step))
		default:
			actions[h.IntN(len(actions))](h.open[h.IntN(len(h.open))])
		}
	}
	h.checkOnlineList(h.awaitEvents())
	for i, s := range h.servers {
		h.restart(s, i%2 == 1)
		h.awaitEvents()
	}
}

func (h *eventHistory) config(s *eventServer) string {
	text := s.base + "system_account: SYS\naccounts {\nSYS { users: [{user: sys, password: pw}] }\n"
	for _, name := range []string{"A", "B"} {
		text += fmt.Sprintf("%s { jetstream: on, client_events: [%s], users: [{user: watch%[1]s, password: pw}\n",
			name, strings.Join(h.chosen[name], ", "))
		for n := range historySteps {
			text += fmt.Sprintf("{user: %s%d, password: pw}\n", name, n)
		}
		text += "] }\n"
	}
	return text + "}\n"
}

func (h *eventHistory) start(servers int) {
	h.cluster = testcluster.Start(h.t, testcluster.Options{})
	var routes []string
	for range servers {
		s := &eventServer{Server: h.cluster.Reserve(), webSocket: freeport.Addr(h.t)}
		s.base, s.mqtt = mqttConfig(h.t, "", "")
		s.base += fmt.Sprintf("websocket { listen: %q, no_tls: true }\nlame_duck_grace_period: 1ms\n", s.webSocket)
		h.servers = append(h.servers, s)
		routes = append(routes, s.RouteURL())
	}
	for i, s := range h.servers {
		s.Settings = testcluster.Settings{Config: h.config(s), Routes: routes, Standalone: servers == 1, TOML: i == 1}
		s.Start()
	}
	for _, account := range []string{"A", "B"} {
		for _, s := range h.servers {
			openWhenReady(h.t, func() string { return s.mqtt }, 4, Connect{User: "watch" + account, Password: "pw"})
		}
		_, err := h.jetStream(account).AddStream(
			&nats.StreamConfig{Name: "EVENTS", Subjects: []string{"$CLIENT.>"}, Replicas: servers})
		must(h.t, err)
	}
}

func (h *eventHistory) jetStream(account string) nats.JetStreamContext {
	js, err := h.servers[0].Connect(nats.UserInfo("watch"+account, "pw")).JetStream()
	must(h.t, err)
	return js
}

// expect adds an event of a visitor to the model, if its account has chosen the type.
func (h *eventHistory) expect(kind string, e clientEvent) {
	e.Type = kind
	if slices.Contains(h.chosen[e.Account], kind) {
		h.want[e.User] = append(h.want[e.User], e)
	}
}

func (h *eventHistory) connect(account, kind, clientID string) *visitor {
	s := h.servers[h.IntN(len(h.servers))]
	v := &visitor{server: s, about: clientEvent{
		Server: s.Name, Account: account, User: fmt.Sprint(account, h.step), Connection: kind,
	}}
	login := nats.UserInfo(v.about.User, "pw")
	switch kind {
	case "MQTT":
		v.about.ClientID = clientID
		v.mqtt = Open(h.t, s.mqtt, byte(4+h.IntN(2)),
			Connect{ID: clientID, Resume: h.IntN(2) == 0, User: v.about.User, Password: "pw"})
	case "WEBSOCKET":
		var err error
		v.nats, err = vnet.Connect("ws://"+s.webSocket, s.Dialer(), login, nats.NoReconnect())
		must(h.t, err)
		h.t.Cleanup(v.nats.Close)
	default:
		v.nats = s.Connect(login)
	}
	h.open = append(h.open, v)
	h.expect("connect", v.about)
	return v
}

func (h *eventHistory) subscribe(v *visitor) {
	s := subscribed{event: v.about}
	s.event.Subject = fmt.Sprintf("n.%d.>", h.step)
	if v.mqtt != nil {
		s.event.Topic = fmt.Sprintf("n/%d/#", h.step)
		v.mqtt.Subscribe(s.event.Topic, byte(h.IntN(2)))
		s.end = func() { v.mqtt.Unsubscribe(s.event.Topic) }
	} else {
		s.event.Queue = []string{"", "workers"}[h.IntN(2)]
		sub, err := v.nats.QueueSubscribeSync(s.event.Subject, s.event.Queue)
		must(h.t, err)
		must(h.t, v.nats.Flush())
		s.end = func() {
			must(h.t, sub.Unsubscribe())
			must(h.t, v.nats.Flush())
		}
	}
	v.subs = append(v.subs, s)
	h.expect("subscribe", s.event)
}

func (h *eventHistory) unsubscribe(v *visitor) {
	if len(v.subs) == 0 {
		h.subscribe(v)
	}
	v.subs[0].end()
	h.expect("unsubscribe", v.subs[0].event)
	v.subs = v.subs[1:]
}

func (h *eventHistory) expectEnd(v *visitor, reason string) {
	e := v.about
	e.Reason = reason
	e.Replaced = reason == "Duplicate Client ID"
	h.expect("disconnect", e)
	h.open = slices.DeleteFunc(h.open, func(other *visitor) bool { return other == v })
}

func (h *eventHistory) leave(v *visitor) {
	if v.mqtt != nil {
		v.mqtt.Disconnect()
	} else {
		v.nats.Close()
	}
	h.expectEnd(v, "Client Closed")
	poll.Until(h.t, func() error {
		if v.connectionID() != 0 {
			return fmt.Errorf("%s is still connected", v.about.User)
		}
		return nil
	})
}

// connectionID returns 0 once the server has closed the connection.
func (v *visitor) connectionID() uint64 {
	for c := range v.server.Node().Broker().InspectConnections(core.OpenPhase) {
		if c.User == v.about.User {
			return c.ID
		}
	}
	return 0
}

func (h *eventHistory) kick(v *visitor) {
	admin := v.server.Connect(nats.UserInfo("sys", "pw"))
	request := fmt.Appendf(nil, `{"cid": %d}`, v.connectionID())
	_, err := admin.Request("$SYS.REQ.SERVER."+v.server.ID()+".KICK", request, testcluster.Patience)
	must(h.t, err)
	h.expectEnd(v, "Kicked")
}

func (h *eventHistory) takeOver(v *visitor) {
	if v.mqtt != nil && !v.tookOver {
		h.expectEnd(v, "Duplicate Client ID")
		h.connect(v.about.Account, "MQTT", v.about.ClientID).tookOver = true
	}
}

func (h *eventHistory) comeBack(v *visitor) {
	if !v.tookOver {
		h.leave(v)
		h.connect(v.about.Account, v.about.Connection, v.about.ClientID)
	}
}

// reload gives account B all events, none or some, in turn.
func (h *eventHistory) reload() {
	some := slices.DeleteFunc(slices.Clone(allEvents), func(string) bool { return h.IntN(2) == 0 })
	h.chosen["B"] = [][]string{allEvents, nil, some}[h.step/15%3]
	if h.step+15 >= historySteps { // for the shutdown
		h.chosen["B"] = allEvents
	}
	for _, s := range h.servers {
		s.Settings.Config = h.config(s)
		s.Reload()
	}
}

func (h *eventHistory) restart(s *eventServer, isLameDuck bool) {
	for _, v := range slices.Clone(h.open) {
		if v.server == s {
			h.expectEnd(v, "Server Shutdown")
		}
	}
	if isLameDuck {
		s.Node().LameDuck()
	}
	s.Stop()
	s.Start()
	if len(h.servers) > 1 {
		h.cluster.AwaitMesh()
	}
}

// awaitEvents waits until the streams have exactly the events of the model, and returns those of account A.
func (h *eventHistory) awaitEvents() (inA []clientEvent) {
	streams := map[string]nats.JetStreamContext{"A": h.jetStream("A"), "B": h.jetStream("B")}
	poll.Until(h.t, func() error {
		got := make(map[string][]clientEvent)
		for account, js := range streams {
			events, err := h.storedEvents(js, account)
			if err != nil {
				return err
			}
			for _, e := range events {
				got[e.User] = append(got[e.User], e)
			}
			if account == "A" {
				inA = events
			}
		}
		for _, user := range slices.Concat(slices.Sorted(maps.Keys(got)), slices.Sorted(maps.Keys(h.want))) {
			if !slices.Equal(got[user], h.want[user]) {
				return fmt.Errorf("events of %s:\n got %+v\nwant %+v", user, got[user], h.want[user])
			}
		}
		return nil
	})
	return inA
}

// storedEvents returns the events in an account's stream, without those of the test's own connections.
func (h *eventHistory) storedEvents(js nats.JetStreamContext, account string) (events []clientEvent, err error) {
	info, err := js.StreamInfo("EVENTS")
	if err != nil {
		return nil, err
	}
	for seq := range info.State.LastSeq {
		m, err := js.GetMsg("EVENTS", seq+1)
		if err != nil {
			return nil, err
		}
		var e clientEvent
		must(h.t, json.Unmarshal(m.Data, &e))
		if m.Subject != "$CLIENT."+strings.ToUpper(e.Type) || e.Account != account || e.Address == "" {
			h.t.Fatalf("account %s has %s on %s", account, m.Data, m.Subject)
		}
		e.Address = ""
		if e.User != "watch"+account {
			events = append(events, e)
		}
	}
	return events, nil
}

// checkOnlineList applies the events in the order of their stream, whichever server they come from.
func (h *eventHistory) checkOnlineList(events []clientEvent) {
	got, want := make(map[string]string), make(map[string]string)
	for _, e := range events {
		switch {
		case e.ClientID == "":
		case e.Type == "connect":
			got[e.ClientID] = e.User
		case e.Type == "disconnect" && !e.Replaced:
			delete(got, e.ClientID)
		}
	}
	for _, v := range h.open {
		if v.mqtt != nil && v.about.Account == "A" {
			want[v.about.ClientID] = v.about.User
		}
	}
	equal(h.t, "devices that are online", got, want)
}

func TestClientEventsWaitForTheLeaderOfTheirStream(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		h := &eventHistory{
			Rand: rand.New(rand.NewPCG(0, 0)), t: t, want: make(map[string][]clientEvent),
			chosen: map[string][]string{"A": allEvents},
		}
		h.start(3)
		js := h.jetStream("A")
		must(t, js.DeleteStream("EVENTS"))
		info, err := js.AddStream(&nats.StreamConfig{Name: "EVENTS", Subjects: []string{"$CLIENT.>"}})
		must(t, err)
		i := slices.IndexFunc(h.servers, func(s *eventServer) bool { return s.Name == info.Cluster.Leader })
		leader := h.servers[i]
		leader.Stop()
		h.servers = slices.Delete(h.servers, i, i+1)
		for _, s := range h.servers {
			s.AwaitInterest("A", "$CLIENT.>", 0)
		}
		for h.step = range 5 {
			h.leave(h.connect("A", "STANDARD", ""))
		}
		leader.Start()
		h.awaitEvents()
	})
}
