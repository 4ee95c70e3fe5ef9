package stantest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/nats-io/stan.go/pb"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/virtual"
)

const ownSubjects = `["_STAN.>", "_INBOX.>"]`

// withUsers returns a configuration whose anonymous clients may do anything, and whose user stan has permissions.
func withUsers(dir, permissions, streaming string) string {
	if permissions != "" {
		permissions = ", permissions { " + permissions + " }"
	}
	return fmt.Sprintf(`jetstream { store_dir: %q }
		authorization { timeout: 30, users: [{user: any}, {user: stan, password: secret%s}] }
		no_auth_user: any
		streaming { %s }`, dir, permissions, streaming)
}

func rawOn(t *testing.T, s *server.Server) *raw {
	return &raw{TB: t, nc: natsgo.Connect(t, s.URL(""))}
}

func TestInboxesReachNoService(t *testing.T) {
	const deletion = "$JS.API.STREAM.DELETE.ORDERS"
	tests := map[string]func(*testing.T){}
	for name, login := range map[string]string{"with a user": "user: stan", "without a user": ""} {
		tests[name] = func(t *testing.T) {
			s := startDaemon(t, server.Options{Config: withUsers(t.TempDir(), "publish: "+ownSubjects, login)})
			r, ctx := rawOn(t, s), t.Context()
			stream, err := jetStream(t, s).CreateStream(ctx, jetstream.StreamConfig{
				Name: "ORDERS", Subjects: []string{"orders"}, Storage: jetstream.MemoryStorage,
			})
			must(t, err)
			equal(t, "connect", r.connect("me", deletion),
				`stan: invalid connection request: the inbox "`+deletion+`" is a subject of the server`)
			equal(t, "connect", r.connect("me", strings.Repeat("x", 70000)),
				"stan: invalid connection request: an inbox of 70000 bytes exceeds the limit of 1024")
			equal(t, "connect", r.connect("me", "orders"), "")
			equal(t, "a connect that sends a heartbeat", r.connect("me", "orders"), "")
			request := subRequest{ClientID: "me", Subject: "foo", Inbox: "$SYS.x", MaxInFlight: 9, AckWaitInSecs: 3600}
			equal(t, "subscribe", r.errorOf(subSubject, &request),
				`stan: invalid subscription request: the inbox "$SYS.x" is a subject of the server`)
			request.Inbox = "orders"
			equal(t, "subscribe", r.errorOf(subSubject, &request), "")

			overheard := natsgo.Subscribe(t, r.nc, "$JS.API.STREAM.DELETE.*")
			for _, reply := range []string{deletion, "orders"} {
				r.send(pubPrefix+"foo", reply, r.pubMsg("foo", "data"))
				r.send(pingSubject, reply, &pb.Ping{ConnID: []byte(r.connID)}) // its response is empty
			}
			r.publishOne("foo")
			equal(t, "ping", r.ping(), "")
			equal(t, "requests to the API", waiting(overheard), 0)
			ack, err := jetStream(t, s).Publish(ctx, "orders", nil)
			must(t, err)
			equal(t, "the first sequence of "+stream.CachedInfo().Config.Name, ack.Sequence, 1)
		}
	}
	runVirtual(t, tests)
}

func TestStreamingUser(t *testing.T) {
	runVirtual(t, map[string]func(*testing.T){
		"credentials that the server would refuse stop the start": func(t *testing.T) {
			for config, want := range map[string]string{
				withUsers(t.TempDir(), "", "user: stan, password: wrong"):                "Authorization Violation",
				withUsers(t.TempDir(), "", "user: nobody, password: secret"):             "cannot log in",
				"authorization { user: u, password: p }\nstreaming { user: u, pass: x }": "Authorization Violation",
				"authorization { token: right }\nstreaming { token: wrong }":             "Authorization Violation",
				withUsers(t.TempDir(), `subscribe: "_INBOX.>"`, "user: stan"):            `"stan" may not subscribe to`,
			} {
				s := virtual.Launch(t, nil, server.Options{Config: config})
				if code := s.Wait(); code == 0 || !strings.Contains(s.Stderr(), want) {
					t.Errorf("%s\nexit code %d, want %q in:\n%s", config, code, want, s.Stderr())
				}
			}
		},
		"its permissions limit deliveries and publishes, and follow a reload": func(t *testing.T) {
			dir, login := t.TempDir(), "user: stan, password: secret"
			s := startDaemon(t, server.Options{Config: withUsers(dir,
				`publish: "_INBOX.>", subscribe { deny: "_STAN.pub.*.closed" }`, login)})
			r := rawOn(t, s)
			equal(t, "connect", r.connect("me", nats.NewInbox()), "")
			private := natsgo.Subscribe(t, r.nc, "private")
			request := subRequest{ClientID: "me", Subject: "foo", Inbox: "private", MaxInFlight: 9, AckWaitInSecs: 3600}
			equal(t, "subscribe", r.errorOf(subSubject, &request), "")
			r.send(pubPrefix+"closed", "", r.pubMsg("closed", "first"))
			r.publishOne("foo")
			s.WaitFor(`the streaming user "stan" may not publish to "private"`)
			equal(t, "deliveries", waiting(private), 0)
			if strings.Contains(s.Stderr(), `Channel "closed" has been created`) {
				t.Error("a publish has passed the user's subscribe permissions")
			}

			s.Reload(withUsers(dir, "", login))
			r.publishOne("foo")
			equal(t, "deliveries", waiting(private), 1)
			refusal := s.Reload(strings.Replace(withUsers(dir, "", login), "{user: stan", "{user: other", 1))
			if !strings.Contains(refusal.Text, `removing "stan", the user of NATS Streaming`) {
				t.Error(refusal.Text)
			}
		},
		"allow_responses lets it answer requests": func(t *testing.T) {
			s := startDaemon(t, server.Options{Config: withUsers(t.TempDir(),
				`allow_responses: true`, "user: stan")})
			must(t, connect(t, s.URL(""), "me").Publish("foo", nil))
		},
		"a bridge has only its permissions": func(t *testing.T) {
			dir, login := t.TempDir(), "user: stan, bridge { orders: ORDERS }"
			const needed = `"_STAN.>", "_INBOX.>", "$JS.API.*.*.ORDERS"`
			s := startDaemon(t, server.Options{Config: withUsers(dir, "publish: ["+needed+"]", login)})
			sc := connect(t, s.URL(""), "me")
			wantError(t, sc.Publish("orders", nil), `stan: the streaming user "stan" may not publish to "orders"`)
			s.Reload(withUsers(dir, "publish: [orders, "+needed+`, "$JS.API.STREAM.MSG.GET.ORDERS"]`, login))
			live := subscribe(t, sc, "orders", "")
			must(t, sc.Publish("orders", nil))
			live.expect(1)
		},
	})
}

func TestPublishCannotPassPermissionsByNamingAnotherChannel(t *testing.T) {
	onVirtualTime(t, testPublishCannotPassPermissionsByNamingAnotherChannel)
}

func testPublishCannotPassPermissionsByNamingAnotherChannel(t *testing.T) {
	r := rawOn(t, startDaemon(t, server.Options{Config: withUsers(t.TempDir(), "", "")}))
	equal(t, "connect", r.connect("me", nats.NewInbox()), "")
	equal(t, "publish", r.errorOf(pubPrefix+"open", r.pubMsg("secret", "data")),
		invalidPublish+": its subject names another channel")
}

// publishOne stores a message like a client library, which names the channel in the subject too.
func (r *raw) publishOne(channel string) {
	r.Helper()
	equal(r, "publish", r.errorOf(pubPrefix+channel, r.pubMsg(channel, "data")), "")
}
