package httpapi_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
)

const bobsPath = ordersPath + "?subject=orders.bob.>"

var optedIn = map[string]string{"trellis.read_by_subject": "true"}

// subscriber is a user who may publish nothing.
func subscriber(name, subscribe string) string {
	return fmt.Sprintf("{ user: %s, password: secret, permissions: { publish: { deny: \">\" }, subscribe: %s } }\n",
		name, subscribe)
}

var bob = subscriber("bob", `{ allow: "orders.bob.>", deny: "orders.bob.secret" }`)

// viewScript masks cards for all but ann. It moves other messages to a subject that bob may read, and splits them.
const viewScript = `export default (m, ctx) => {
	if (m.subject.endsWith(".card")) {
		return { text: ctx.subscriber === "ann" ? m.text() : "{}" };
	}
	if (m.text() === "fail") throw new Error("broken");
	return m.text().split(" ").filter((text) => text).map((text) => ({ text: text + "!", subject: "orders.bob.seen" }));
};`

const viewTransforms = `transforms: [
	{ name: view, script: "view.js", on: deliver, subjects: "orders.*.*", emit: "orders.>", timeout: "30s" }
]`

// Client, stream and publisher are on three servers. The twin is each user's own subscription.
func TestUserReadsWhatHisSubscriptionGets(t *testing.T) {
	t.Parallel()
	config := app(bob + subscriber("ann", `{ deny: ["orders.bob.>", "orders.ann.card workers"] }`))
	sites, configs := startCluster(t, config)
	s := sites[0]
	s.Write("view.js", viewScript)
	s.reload(configs[0] + "\n" + viewTransforms)
	js, _ := sites[1].createStreamOn("n2", optedIn)
	filters := map[string]string{"bob": "orders.bob.>", "ann": "orders.>"}
	twins := make(map[string]*nats.Subscription)
	for user, filter := range filters {
		var err error
		twins[user], err = s.nats(user).SubscribeSync(filter)
		s.check(err)
		poll.Until(t, func() error { // until the publisher's server knows the subscription
			s.store(js, "orders."+user+".ready.x", "")
			if n, _, _ := twins[user].Pending(); n == 0 {
				return fmt.Errorf("%s gets nothing", user)
			}
			return nil
		})
	}
	for range 100 { // more than one pull
		for _, user := range []string{"ann", "bob"} {
			s.store(js, "orders."+user+".new", "a b", " ")
			s.store(js, "orders."+user+".secret", "hidden")
			_, err := js.PublishMsg(t.Context(), &nats.Msg{
				Subject: "orders." + user + ".card", Data: []byte(`{"card":1}`), Header: nats.Header{"id": {"2", "1"}},
			})
			s.check(err)
		}
	}
	s.store(js, "orders.bob.secret", "fail")
	s.store(js, "orders.bob.end.x", "end")
	s.store(js, "orders.ann.end.x", "end")
	for user, filter := range filters {
		reader, count := s.events(user, ordersPath+"?subject="+filter), 0
		for e := (event{}); e.Data != "end"; {
			e = reader.next()
			if strings.Contains(e.Subject, "ready") {
				continue
			}
			var m *nats.Msg
			for m == nil || strings.Contains(m.Subject, "ready") {
				var err error
				m, err = twins[user].NextMsg(natsgo.Patience)
				s.check(err)
			}
			got := fmt.Sprint(e.name, e.Subject, e.Headers, e.Data)
			if want := fmt.Sprint(m.Subject, m.Header, string(m.Data)); got != want {
				t.Fatalf("%s reads %s, and the subscription gets %s", user, got, want)
			}
			hasCard := strings.Contains(e.Data, "card")
			if strings.HasSuffix(e.Subject, "card") && hasCard != (user == "ann") {
				t.Fatalf("%s reads %s", user, got)
			}
			count++
		}
		if want := map[string]int{"bob": 301, "ann": 401}[user]; count != want {
			t.Errorf("%s has read %d messages, want %d", user, count, want)
		}
	}

	sites[2].Stop()
	if r := s.do("bob", "GET "+bobsPath, "").expect(503, ""); strings.Contains(r.body, "offline") {
		t.Errorf("bob learns %s", r.body)
	}
	s.events("bob", bobsPath, asEventSource...).expectEnd(503)
}

func TestReadingBySubjectNeedsTheKeyAndTheSubscription(t *testing.T) {
	t.Parallel()
	s := start(t, app(bob+subscriber("worker", `"orders.bob.> workers"`)+subscriber("all", `">"`)))
	js, stream := s.createStream(jetstream.StreamConfig{})
	s.store(js, "orders.bob.new", "1")
	config := stream.CachedInfo().Config
	setKey := func(value string) error {
		config.Metadata = map[string]string{"trellis.read_by_subject": value}
		_, err := js.UpdateStream(t.Context(), config)
		return err
	}
	expectRefusal := func(user, path string) {
		t.Helper()
		s.do(user, "GET "+path, "").expect(403, "Permissions Violation")
	}
	expectRefusal("bob", bobsPath)
	expectRefusal("bob", bobsPath+"&after=99")
	expectRefusal("bob", "/v1/streams/ABSENT/events?subject=orders.bob.>")
	s.check(setKey("false"))
	expectRefusal("bob", bobsPath)
	if err := setKey("yes"); err == nil || !strings.Contains(err.Error(), `"true" or "false"`) {
		t.Errorf("the value yes gives %v", err)
	}

	s.check(setKey("true"))
	s.events("bob", bobsPath).expect("1", "1")
	s.events("all", ordersPath).expect("1", "1")
	for _, query := range []string{"", "?subject=orders.>", "?subject=orders.ann.new", "?subject=orders.bob.secret"} {
		expectRefusal("bob", ordersPath+query)
	}
	expectRefusal("worker", bobsPath)
	s.do("worker", "GET "+bobsPath+"&queue=workers", "").expect(400, "queue")
	s.do("bob", "POST /v1/publish/$JS.API.STREAM.INFO.ORDERS", "").expect(403, "")
}

func TestReaderBySubjectResumesAndIsToldOfGaps(t *testing.T) {
	t.Parallel()
	s := start(t, app(bob))
	js, _ := s.createStream(jetstream.StreamConfig{Metadata: optedIn, MaxMsgs: 3})
	s.store(js, "orders.bob.new", numbers(1, 5)...)
	s.events("bob", bobsPath, "Last-Event-ID", "4").expect("5", "5")
	s.events("bob", bobsPath+"&after=1").expectGap(1, 3)
	reader := s.events("bob", bobsPath+"&after=now")
	reader.expectPosition(5)
	s.store(js, "orders.bob.new", "6")
	reader.expect("6", "6")
}

func TestOpenReaderBySubjectFollowsEachChangeOfRights(t *testing.T) {
	t.Parallel()
	type change func(s *site, js jetstream.JetStream)
	reloadWith := func(users string) change { return func(s *site, _ jetstream.JetStream) { s.reload(app(users)) } }
	for name, test := range map[string]struct {
		change change
		status int // 0 if the reader goes on
	}{
		"a new deny entry":  {reloadWith(subscriber("bob", `{ allow: "orders.bob.>", deny: "orders.bob.new" }`)), 0},
		"no allow entry":    {reloadWith(subscriber("bob", `"other"`)), 403},
		"only with a queue": {reloadWith(subscriber("bob", `"orders.bob.> workers"`)), 403},
		"no user":           {reloadWith(""), 503}, // the server closes the connection without an error
		"another password":  {reloadWith(strings.Replace(bob, "password: secret", "password: other", 1)), 401},
		"no key": {func(s *site, js jetstream.JetStream) {
			config := jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}}
			_, err := js.UpdateStream(s.t.Context(), config)
			s.check(err)
		}, 403},
		"a new stream without the key": {func(s *site, js jetstream.JetStream) {
			s.check(js.DeleteStream(s.t.Context(), "ORDERS"))
			s.createStream(jetstream.StreamConfig{})
		}, 403},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := start(t, app(bob))
			js, _ := s.createStream(jetstream.StreamConfig{Metadata: optedIn})
			reader := s.events("bob", bobsPath)
			s.store(js, "orders.bob.new", "before")
			reader.expect("1", "before")
			test.change(s, js)
			s.store(js, "orders.bob.new", "after")
			s.store(js, "orders.bob.other", "other")
			if test.status == 0 {
				reader.expect("3", "other")
				reader.body.Close()
			} else {
				reader.expectEnd(test.status)
			}
			s.awaitConnections(0)
			poll.Until(t, func() error {
				stream, err := js.Stream(t.Context(), "ORDERS")
				if err == nil && stream.CachedInfo().State.Consumers > 0 {
					return fmt.Errorf("the consumer is left")
				}
				return err
			})
		})
	}
}

func TestIdleReaderBySubjectEndsWithItsPermission(t *testing.T) {
	t.Parallel()
	s := start(t, app(bob))
	s.createStream(jetstream.StreamConfig{Metadata: optedIn})
	reader := s.events("bob", bobsPath)
	s.reload(app(subscriber("bob", `"other"`)))
	reader.expectEnd(403)
}

func TestFailingMaskEndsAReaderBySubject(t *testing.T) {
	t.Parallel()
	s := start(t, app(bob)+`transforms: [{ name: mask, driver: rule, on: deliver, subjects: "orders.>",
		config: { rules: [{ payload: 'json.without("card")' }] } }]`)
	js, _ := s.createStream(jetstream.StreamConfig{Metadata: optedIn})
	s.store(js, "orders.bob.new", `{"card":1}`, "no JSON", "{}")
	reader := s.events("bob", bobsPath)
	reader.expect("1", "{}")
	reader.expectEnd(502)
}

func TestMaskFollowsACopyToAReaderBySubject(t *testing.T) {
	t.Parallel()
	s := start(t, app(bob)+`transforms: [{ name: mask, driver: rule, on: deliver, subjects: raw,
		config: { rules: [{ payload: 'json.without("card")' }] } }]`)
	js, _ := s.createStream(jetstream.StreamConfig{Metadata: optedIn})
	_, err := js.CreateStream(t.Context(), jetstream.StreamConfig{
		Name: "raw", RePublish: &jetstream.RePublish{Source: "raw", Destination: "orders.bob.copy"},
	})
	s.check(err)
	s.store(js, "raw", `{"card":1}`)
	s.events("bob", bobsPath).expect("1", "{}")
}

func TestReaderBySubjectOutlastsAChangeOfLeader(t *testing.T) {
	t.Parallel()
	sites, _ := startCluster(t, app(bob))
	js := sites[0].jetStream()
	config := jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}, Replicas: 3, Metadata: optedIn}
	var readers []*events
	for _, s := range sites {
		poll.Until(t, func() error {
			_, err := s.jetStream().CreateStream(t.Context(), config)
			return err
		})
		readers = append(readers, s.events("bob", bobsPath))
	}
	for _, n := range numbers(1, 2) {
		if n == "2" {
			_, err := js.Conn().Request("$JS.API.STREAM.LEADER.STEPDOWN.ORDERS", nil, natsgo.Patience)
			sites[0].check(err)
		}
		poll.Until(t, func() error {
			_, err := js.Publish(t.Context(), "orders.bob.new", []byte(n), jetstream.WithMsgID(n))
			return err
		})
		for _, reader := range readers {
			reader.expect(n, n)
		}
	}
}

func TestTrafficOfAReaderIsClosedToClients(t *testing.T) {
	t.Parallel()
	s := start(t, app(bob))
	js, _ := s.createStream(jetstream.StreamConfig{Metadata: optedIn})
	s.store(js, "orders.bob.secret", "hidden")
	s.store(js, "orders.bob.new", "shown")
	nc := s.nats("app")
	seen, err := nc.SubscribeSync(">")
	s.check(err)
	natsgo.Flush(t, nc)
	reader := s.events("bob", bobsPath)
	reader.expect("2", "shown")
	natsgo.Publish(t, nc, "end", "")
	var pullReply string
	for m := new(nats.Msg); m.Subject != "end"; {
		m, err = seen.NextMsg(natsgo.Patience)
		s.check(err)
		if strings.HasPrefix(m.Subject, "orders.") || strings.HasPrefix(m.Subject, "$JS._READER.") {
			t.Errorf("another client gets %s %q", m.Subject, m.Data)
		}
		if strings.Contains(m.Subject, "MSG.NEXT") {
			pullReply = m.Reply
		}
	}
	forged := &nats.Msg{Subject: pullReply, Header: nats.Header{"Status": {"403"}}}
	s.check(nc.PublishMsg(forged))
	natsgo.Flush(t, nc)
	s.store(js, "orders.bob.new", "later")
	reader.expect("3", "later")
}

func TestStreamOfAnotherAccountIsNotReadBySubject(t *testing.T) {
	t.Parallel()
	s := start(t, `jetstream { store_dir: store }
		authorization { timeout: 30 }
		accounts {
			APP { jetstream: enabled, users: [{ user: app, password: secret }]
				exports: [{ service: "$JS.API.>", response_type: stream }, { stream: "$JS._READER.>" }] }
			GUEST { users: [`+bob+`], imports: [{ service: { account: APP, subject: "$JS.API.>" } }
				{ stream: { account: APP, subject: "$JS._READER.>" } }] }
		}`)
	js, _ := s.createStream(jetstream.StreamConfig{Metadata: optedIn})
	s.store(js, "orders.bob.new", "1")
	s.do("bob", "GET "+bobsPath, "").expect(403, "Permissions Violation")
}

func TestReaderBySubjectGetsOnlyWhatCrossesALeafConnection(t *testing.T) {
	t.Parallel()
	address := freeport.Addr(t)
	withDomain := func(domain, users string) string {
		return strings.Replace(app(users), "store_dir: store", "store_dir: store, domain: "+domain, 1)
	}
	hub := start(t, withDomain("hub", bob)+
		fmt.Sprintf("leafnodes { listen: %q, authorization { timeout: 30 } }", address))
	leaf := start(t, withDomain("leaf", bob)+fmt.Sprintf(`leafnodes { remotes: [{ url: "nats://app:secret@%s",
		account: APP, deny_imports: "orders.bob.local", deny_exports: "orders.bob.local" }] }`, address))
	for domain, holder := range map[string]*site{"hub": hub, "leaf": leaf} {
		s := map[string]*site{"hub": leaf, "leaf": hub}[domain]
		js, _ := holder.createStream(jetstream.StreamConfig{Metadata: optedIn})
		for _, last := range []string{"local", "secret", "new"} {
			s.store(js, "orders.bob."+last, last)
		}
		poll.Until(t, func() error {
			return expectStatus(s.do("bob", "GET "+bobsPath+"&after=99&domain="+domain, "").Response, 409)
		})
		s.events("bob", bobsPath+"&domain="+domain).expect("3", "new")
		holder.events("bob", bobsPath+"&domain="+domain).expect("1", "local")
		s.check(js.DeleteStream(t.Context(), "ORDERS"))
	}
}
