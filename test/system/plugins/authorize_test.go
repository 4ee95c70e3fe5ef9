//go:build integration

package plugins

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wire"
	"github.com/trellismq/trellis/test/system/mqtt"
)

const policyMQTT, policyHTTP = "127.0.0.1:1883", "127.0.0.1:8080"

// policy is an authorizer that says yes to all subjects but the banned ones. It takes delay after it has decided.
type policy struct {
	auth.NoAccounts
	auth.NoTick
	host   atomic.Value
	banned sync.Map
	down   atomic.Bool
	delay  atomic.Int64
	calls  atomic.Int64
	last   atomic.Pointer[auth.Request]
}

func (*policy) Describe() auth.Description {
	return auth.Description{Name: "policy", Options: option.NewTable(), Capabilities: auth.Authorizes}
}

func (p *policy) Open(_ context.Context, _ *option.Settings, h host.Host) (auth.Authenticator, error) {
	p.host.Store(h)
	return p, nil
}

func (*policy) Close(context.Context) error { return nil }

func (*policy) Authenticate(context.Context, *auth.Attempt) (auth.Verdict, error) {
	return auth.Verdict{}, nil
}

func (p *policy) Authorize(_ context.Context, r *auth.Request) (auth.Decision, error) {
	p.calls.Add(1)
	p.last.Store(r)
	defer time.Sleep(time.Duration(p.delay.Load()))
	if p.down.Load() {
		return auth.Decision{}, errors.New("the database is down")
	}
	if _, banned := p.banned.Load(r.Subject); banned {
		return auth.Decision{Outcome: auth.Reject}, nil
	}
	return auth.Decision{Outcome: auth.Accept}, nil
}

// policySite is a server in virtual time, on which the policy decides the rooms of the user ann.
type policySite struct {
	*testcluster.Server
	*policy
	t       *testing.T
	cluster *testcluster.Cluster
	admin   *nats.Conn
	leafs   string
}

const annsSubscriptions = `subscribe { allow: ["news", "_INBOX.>"], authorize: "room.>" }`

// withPolicy runs a test. options are those of the policy's entry.
func withPolicy(t *testing.T, options string, test func(*testing.T, *policySite)) {
	vnet.Test(t, func(t *testing.T) {
		s := &policySite{policy: new(policy), t: t, cluster: testcluster.Start(t, testcluster.Options{})}
		s.Server = s.cluster.Reserve()
		s.leafs = s.ReserveLeafAddr()
		s.Drivers = new(testcluster.Drivers())
		s.Drivers.Auth = append(s.Drivers.Auth, s.policy)
		s.Settings.Standalone = true
		s.Settings.Config = jetStream(t) + fmt.Sprintf(`
			mqtt { listen: %q }, modules { httpapi { listen: %q } }, leafnodes { listen: %q }
			accounts { OTHER {}, APP { jetstream: enabled, mappings { alias: room.mapped }
				users: [{user: admin, password: pw}, {user: ann, password: pw, permissions {
					publish { allow: news, authorize: ["room.>", "$JS.API.>"] }, %s, allow_responses: true }}] } }
			auth: [{ driver: userpass }, { driver: policy, %s }]
			`, policyMQTT, policyHTTP, s.leafs, annsSubscriptions, options)
		s.Start()
		t.Cleanup(s.Stop)
		s.admin = s.Connect(nats.UserInfo("admin", "pw"))
		test(t, s)
	})
}

func (s *policySite) ann() *wire.Conn { return wire.Ready(s.t, s.Addr, `"user":"ann","pass":"pw"`) }

func (s *policySite) device(level byte, connect mqtt.Connect) *mqtt.Client {
	connect.User = "ann"
	connect.Password = "pw"
	return mqtt.Open(s.t, policyMQTT, level, connect)
}

// revoke bans subjects, and announces that.
func (s *policySite) revoke(subjects ...string) {
	for _, subject := range subjects {
		s.banned.Store(subject, true)
	}
	must(s.t, s.host.Load().(host.Host).Announce(host.Change{}))
}

func (s *policySite) edit(old, text string) {
	s.Settings.Config = strings.Replace(s.Settings.Config, old, text, 1)
}

func (s *policySite) expectCalls(want int64) {
	s.t.Helper()
	if got := s.calls.Swap(0); got != want {
		s.t.Fatalf("%d questions, want %d", got, want)
	}
}

func expectNothing(t *testing.T, sub *nats.Subscription) {
	t.Helper()
	if m, err := sub.NextMsg(5 * time.Second); err == nil {
		t.Fatalf("got a message on %s", m.Subject)
	}
}

func publishViolation(subject string) string {
	return wire.Err(fmt.Sprintf("Permissions Violation for Publish to %q", subject))
}

func revocation(subject, sid string) string {
	return wire.Err(fmt.Sprintf("Permissions Violation for Subscription to %q (sid %q)", subject, sid))
}

func TestAYesIsRememberedAndANoForASecond(t *testing.T) {
	withPolicy(t, "", func(t *testing.T, s *policySite) {
		s.banned.Store("room.mapped", true)
		c := s.ann()
		for range 3 {
			c.Send(wire.Pub("room.1", ""), wire.Pub("alias", ""), wire.Pub("news", ""), wire.Pub("other", ""))
			c.Expect(publishViolation("room.mapped"), publishViolation("other"))
		}
		s.expectCalls(2)
		s.banned.Clear()
		time.Sleep(time.Second)
		c.Send(wire.Pub("room.1", ""), wire.Pub("alias", ""))
		c.Sync()
		s.expectCalls(1)
	})
}

func TestAnOutageHoldsOnlyTheConnectionThatAsksAndKeepsItsOrder(t *testing.T) {
	withPolicy(t, "", func(t *testing.T, s *policySite) {
		all := natsgo.Subscribe(t, s.admin, ">")
		waiting, other := s.ann(), s.ann()
		other.Send(wire.Pub("room.1", "first"))
		natsgo.Expect(t, all, "room.1", "first")
		s.down.Store(true)
		s.revoke()
		waiting.Send(wire.Pub("news", "before"), wire.Pub("room.2", "held"), wire.Pub("news", "after"))
		natsgo.Expect(t, all, "news", "before")
		expectNothing(t, all)
		other.Send(wire.Pub("room.1", "in the grace period"))
		natsgo.Expect(t, all, "room.1", "in the grace period")
		s.down.Store(false)
		natsgo.Expect(t, all, "room.2", "held")
		natsgo.Expect(t, all, "news", "after")
	})
}

func TestStockSubscriptionsWorkAfterAnOutageOfAnyLength(t *testing.T) {
	withPolicy(t, `recheck: "5s", grace: "30s"`, func(t *testing.T, s *policySite) {
		for _, length := range []time.Duration{10 * time.Second, 10 * time.Minute} {
			nc, err := vnet.Connect(s.URL(), nats.UserInfo("ann", "pw"))
			must(t, err)
			old := natsgo.Subscribe(t, nc, "room.old")
			s.down.Store(true)
			added, err := nc.SubscribeSync("room.new")
			must(t, err)
			time.Sleep(length)
			natsgo.Publish(t, s.admin, "room.old", "during")
			natsgo.Publish(t, s.admin, "room.new", "during")
			if length < 30*time.Second {
				natsgo.Expect(t, old, "room.old", "during")
			}
			expectNothing(t, added)
			s.down.Store(false)
			time.Sleep(10 * time.Second)
			for _, sub := range []*nats.Subscription{old, added} {
				natsgo.Publish(t, s.admin, sub.Subject, "after")
				natsgo.Expect(t, sub, sub.Subject, "after")
			}
			nc.Close()
		}
	})
}

func TestEveryKindOfRecheckEndsAYes(t *testing.T) {
	for name, kind := range map[string]struct {
		options string
		start   func(*policySite)
	}{
		"interval":     {`recheck: "5s"`, func(*policySite) {}},
		"reload":       {"", func(s *policySite) { s.Reload() }},
		"announcement": {"", func(s *policySite) { s.revoke() }},
	} {
		t.Run(name, func(t *testing.T) {
			withPolicy(t, kind.options, func(t *testing.T, s *policySite) {
				c := s.ann()
				c.Send(wire.Pub("room.1", ""), "SUB room.1 1\r\nSUB room.2 2\r\n")
				c.Sync()
				s.banned.Store("room.1", true)
				kind.start(s)
				c.Expect(revocation("room.1", "1"))
				time.Sleep(time.Second)
				c.Send(wire.Pub("room.1", ""), wire.Pub("room.2", ""))
				c.Expect(publishViolation("room.1"), wire.Msg("room.2", "2", ""))
			})
		})
	}
}

func TestAChangeDuringAQuestionIsNotMissed(t *testing.T) {
	withPolicy(t, "", func(t *testing.T, s *policySite) {
		s.delay.Store(int64(time.Second))
		c := s.ann()
		c.Send("SUB room.1 1\r\n")
		time.Sleep(time.Second / 2)
		s.revoke("room.1")
		c.Expect(revocation("room.1", "1"))
	})
}

func TestSubscriptionsSurviveAMoveBetweenAllowAndAuthorize(t *testing.T) {
	withPolicy(t, "", func(t *testing.T, s *policySite) {
		const static = `subscribe: "room.>"`
		c := s.ann()
		c.Send("SUB room.1 1\r\nSUB room.2 2\r\n")
		c.Sync()
		s.banned.Store("room.1", true)
		s.edit(annsSubscriptions, static)
		s.Reload()
		c.Sync()
		s.edit(static, annsSubscriptions)
		s.Reload()
		natsgo.Publish(t, s.admin, "room.2", "")
		c.Expect(revocation("room.1", "1"), wire.Msg("room.2", "2", ""))
	})
}

func TestQuestionsAndAnswersOfAConnectionAreLimited(t *testing.T) {
	withPolicy(t, "", func(t *testing.T, s *policySite) {
		c, began := s.ann(), time.Now()
		c.Send("SUB room.kept 1\r\n")
		for i := range 5096 {
			c.Send(wire.Pub(fmt.Sprint("room.", i), ""))
		}
		c.Sync()
		if took := time.Since(began); took < 1900*time.Millisecond || took > 2500*time.Millisecond {
			t.Errorf("1,000 questions beyond the burst have taken %v", took)
		}
		s.expectCalls(5097)
		s.revoke("room.0", "room.kept")
		c.Expect(revocation("room.kept", "1"))
		time.Sleep(time.Second)
		if remembered := s.calls.Load(); remembered > 4097 {
			t.Errorf("%d answers are remembered", remembered)
		}
		c.Send(wire.Pub("room.0", ""))
		c.Expect(publishViolation("room.0"))
	})
}

func TestAPermittedResponseNeedsNoQuestion(t *testing.T) {
	withPolicy(t, "", func(t *testing.T, s *policySite) {
		c, responses := s.ann(), natsgo.Subscribe(t, s.admin, "room.reply")
		c.Send("SUB news 1\r\n")
		c.Sync()
		must(t, s.admin.PublishRequest("news", "room.reply", nil))
		c.Next()
		c.Send(wire.Pub("room.reply", "ok"))
		natsgo.Expect(t, responses, "room.reply", "ok")
		s.expectCalls(0)
	})
}

func TestALeafNodeGetsNothingOfTheList(t *testing.T) {
	withPolicy(t, "", func(t *testing.T, s *policySite) {
		remote := fmt.Sprintf(`leafnodes { remotes: [{url: "nats://ann:pw@%s"}] }`, s.leafs)
		behind := s.cluster.Add(testcluster.Settings{Standalone: true, Config: remote}).Connect()
		s.AwaitLeafs(1)
		for from, to := range map[*nats.Conn]*nats.Conn{behind: s.admin, s.admin: behind} {
			room, news := natsgo.Subscribe(t, to, "room.1"), natsgo.Subscribe(t, to, "news")
			time.Sleep(time.Second)
			natsgo.Publish(t, from, "room.1", "")
			natsgo.Publish(t, from, "news", "")
			natsgo.Expect(t, news, "news", "")
			expectNothing(t, room)
		}
		s.expectCalls(0)
	})
}

func TestAListThatNoEntryCanAnswerIsRefused(t *testing.T) {
	withPolicy(t, "accounts: [APP]", func(t *testing.T, s *policySite) {
		s.Stop()
		s.edit("accounts: [APP]", "accounts: [OTHER]")
		if err := s.TryStart(); !strings.Contains(fmt.Sprint(err), `add it to the accounts of the entry "policy"`) {
			t.Errorf("got %v", err)
		}
	})
}

func TestHTTPCallersGetDecisionsOnTheJetStreamAPIAnd503InAnOutage(t *testing.T) {
	withPolicy(t, "", func(t *testing.T, s *policySite) {
		js, err := s.admin.JetStream()
		must(t, err)
		kv, err := js.CreateKeyValue(&nats.KeyValueConfig{Bucket: "b"})
		must(t, err)
		_, err = kv.PutString("k", "v")
		must(t, err)
		expect := func(path string, want int) {
			t.Helper()
			response, err := vnet.HTTPClient().Get("http://ann:pw@" + policyHTTP + path)
			must(t, err)
			response.Body.Close()
			if response.StatusCode != want {
				t.Errorf("%s: got %s, want %d", path, response.Status, want)
			}
		}
		s.revoke("$JS.API.DIRECT.GET.KV_b.$KV.b.k")
		expect("/v1/kv/b/k", http.StatusOK)
		s.down.Store(true)
		expect("/v1/kv/b/new", http.StatusServiceUnavailable)
		expect("/v1/kv/b/k", http.StatusOK)
		s.down.Store(false)
		s.revoke("$JS.API.STREAM.MSG.GET.KV_b")
		time.Sleep(time.Second)
		expect("/v1/kv/b/k", http.StatusForbidden)
		s.down.Store(true)
		expect("/v1/kv/b/other", http.StatusServiceUnavailable)
		expect("/v1/subscribe/room.1", http.StatusServiceUnavailable)
	})
}

func TestAnHTTPRequestFindsTheInboxThatTheListsProvide(t *testing.T) {
	for _, lists := range []string{`authorize: "_INBOX_ann.>"`, `allow: "_INBOX_ann.>", authorize: ">"`} {
		withPolicy(t, "", func(t *testing.T, s *policySite) {
			s.Stop()
			s.edit(annsSubscriptions, "subscribe { "+lists+" }")
			s.Start()
			admin := s.Connect(nats.UserInfo("admin", "pw"))
			requests := natsgo.Subscribe(t, admin, "news")
			go func() {
				if m, err := requests.NextMsg(time.Minute); err == nil {
					_ = m.Respond([]byte(m.Reply)) // the response is checked below
				}
			}()
			response, err := vnet.HTTPClient().Post("http://ann:pw@"+policyHTTP+"/v1/request/news", "", nil)
			must(t, err)
			defer response.Body.Close()
			body, err := io.ReadAll(response.Body)
			must(t, err)
			if !strings.HasPrefix(string(body), "_INBOX_ann.") {
				t.Errorf("%s: got %s: %s", lists, response.Status, body)
			}
		})
	}
}

func TestARequestDescribesAnMQTTFilter(t *testing.T) {
	withPolicy(t, "", func(t *testing.T, s *policySite) {
		s.device(5, mqtt.Connect{ID: "d"}).Subscribe("$share/g/room/a.b c//+", 1)
		want := &auth.Request{
			Action: auth.Subscribe, Subject: "room.a//b/%20c./.*", Wildcard: true, Queue: "g",
			User: "ann", Account: "APP", Topic: "room/a.b c//+", ClientID: "d",
		}
		if got := s.last.Load(); !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v", got)
		}
	})
}

func TestMQTTAcknowledgesNothingThatIsUndecided(t *testing.T) {
	withPolicy(t, `grace: "5s"`, func(t *testing.T, s *policySite) {
		s.down.Store(true)
		for _, undecided := range []mqtt.Packet{
			{Topic: "room/1", QoS: 1, ID: 2}, {Topic: "room/1", QoS: 2, ID: 2},
			{Type: mqtt.SUBSCRIBE, ID: 2, Filters: []mqtt.Filter{{Topic: "room/1"}}},
		} {
			c := s.device(4, mqtt.Connect{})
			c.Send(mqtt.Packet{Topic: "news", QoS: 1, ID: 1}, undecided)
			if ack := c.Expect(mqtt.PUBACK); ack.ID != 1 {
				t.Errorf("got %v", ack)
			}
			c.ExpectClosed()
		}
	})
}

func TestAnMQTTSessionKeepsItsMessagesThroughAnOutage(t *testing.T) {
	withPolicy(t, "", func(t *testing.T, s *policySite) {
		admin := mqtt.Open(t, policyMQTT, 4, mqtt.Connect{User: "admin", Password: "pw"})
		admin.Publish(mqtt.Packet{Topic: "room/1/a", Payload: "retained", QoS: 1, Retain: true})
		session := mqtt.Connect{ID: "d", Resume: true, User: "ann", Password: "pw"}
		c := s.device(4, session)
		c.Subscribe("room/2", 1)
		c.Subscribe("room/1/#", 1)
		c.Acknowledge(c.Receive("room/1/a", "retained"))
		c.Disconnect()
		admin.Publish(mqtt.Packet{Topic: "room/2", Payload: "revoked", QoS: 1})
		admin.Publish(mqtt.Packet{Topic: "room/1/b", Payload: "stored", QoS: 1})
		s.down.Store(true)
		const serverUnavailable = 3
		if ack := mqtt.Dial(t, policyMQTT, 4).Connect(session); ack.Code != serverUnavailable {
			t.Fatalf("got %v", ack)
		}
		s.revoke("room.2")
		s.down.Store(false)
		s.delay.Store(int64(time.Second))
		c = s.device(4, session)
		c.Acknowledge(c.Receive("room/1/b", "stored"))
		s.revoke("room.1.>")
		c.ExpectClosed()
	})
}

func TestAWillNeedsAYesWhenItIsPublished(t *testing.T) {
	withPolicy(t, "", func(t *testing.T, s *policySite) {
		wills := natsgo.Subscribe(t, s.admin, "room.*")
		s.banned.Store("room.never", true)
		var devices []*mqtt.Client
		for _, topic := range []string{"room/never", "room/revoked", "room/allowed"} {
			devices = append(devices, s.device(4, mqtt.Connect{Will: &mqtt.Packet{Topic: topic, Payload: "gone"}}))
		}
		s.banned.Store("room.revoked", true)
		for _, c := range devices {
			c.Conn.Close()
		}
		natsgo.Expect(t, wills, "room.allowed", "gone")
		expectNothing(t, wills)
	})
}

func TestADelayedWillNeedsAYesWhenItsDelayEnds(t *testing.T) {
	const delay = 60
	for name, endDelay := range map[string]func(s *policySite, ids []string){
		"on time": func(*policySite, []string) { time.Sleep(delay * time.Second) },
		"by a clean start": func(s *policySite, ids []string) {
			for _, id := range ids {
				s.device(5, mqtt.Connect{ID: id})
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			withPolicy(t, "", func(t *testing.T, s *policySite) {
				wills := natsgo.Subscribe(t, s.admin, "room.*")
				s.leaveWill("revoked", delay)
				s.leaveWill("allowed", delay)
				s.revoke("room.revoked")
				s.last.Store(nil)
				endDelay(s, []string{"revoked", "allowed"})
				natsgo.Expect(t, wills, "room.allowed", "gone")
				expectNothing(t, wills)
				if r := s.last.Load(); r.User != "ann" || r.Account != "APP" || r.Topic != "room/"+r.ClientID {
					t.Errorf("the request is %+v", r)
				}
			})
		})
	}
}

func TestADelayedWillKeepsItsYesDuringAnOutage(t *testing.T) {
	withPolicy(t, "", func(t *testing.T, s *policySite) {
		const delay = 60
		wills := natsgo.Subscribe(t, s.admin, "room.*")
		s.leaveWill("allowed", delay)
		s.down.Store(true)
		time.Sleep(delay * time.Second)
		natsgo.Expect(t, wills, "room.allowed", "gone")
	})
}

// leaveWill drops a device whose will on room/ID has a delay in seconds. It returns when the will is stored.
func (s *policySite) leaveWill(id string, delay uint32) {
	will := &mqtt.Packet{Topic: "room/" + id, Payload: "gone", Props: mqtt.Properties{WillDelayInterval: &delay}}
	connect := mqtt.Connect{ID: id, Will: will, Props: mqtt.Properties{SessionExpiryInterval: new(2 * delay)}}
	s.device(5, connect).Conn.Close()
	time.Sleep(time.Second) // of virtual time, which passes only when the server is idle
}

func TestAWillIsJudgedByItsSubjectAfterMappingsAndBeforeTransforms(t *testing.T) {
	withPolicy(t, "", func(t *testing.T, s *policySite) {
		s.Stop()
		s.Settings.Config += `transforms: [{ name: rename, driver: rule, on: publish, accounts: APP, subjects: "room.*"
			emit: [news, log], config { rules: [
				{ when: "subject == 'room.announced'", subject: "'news'" }, { subject: "'log'" }] } }]`
		s.Start()
		admin := s.Connect(nats.UserInfo("admin", "pw"))
		wills := natsgo.Subscribe(t, admin, "*")
		var devices []*mqtt.Client
		for _, topic := range []string{"alias", "room/announced", "room/allowed"} {
			devices = append(devices, s.device(4, mqtt.Connect{Will: &mqtt.Packet{Topic: topic, Payload: topic}}))
		}
		s.banned.Store("room.mapped", true)
		s.banned.Store("room.announced", true)
		for _, c := range devices {
			c.Conn.Close()
		}
		natsgo.Expect(t, wills, "log", "room/allowed")
		expectNothing(t, wills)
	})
}

func TestATakeoverLetsTheOldConnectionFinishItsQuestions(t *testing.T) {
	withPolicy(t, "", func(t *testing.T, s *policySite) {
		rooms := natsgo.Subscribe(t, s.admin, "room.*")
		s.delay.Store(int64(300 * time.Millisecond))
		for i := range 3 {
			c := s.device(4, mqtt.Connect{ID: "d"})
			c.Send(mqtt.Packet{Topic: fmt.Sprint("room/", i)})
			time.Sleep(time.Millisecond)
			c.Send(mqtt.Packet{Type: mqtt.DISCONNECT})
		}
		for i := range 3 {
			natsgo.Expect(t, rooms, fmt.Sprint("room.", i), "")
		}
	})
}

func TestAPlaceholderThatNothingReplacesIsRefused(t *testing.T) {
	withPolicy(t, "", func(t *testing.T, s *policySite) {
		s.Stop()
		s.edit(annsSubscriptions, `subscribe { authorize: "room.{{user()}}" }`)
		if err := s.TryStart(); !strings.Contains(fmt.Sprint(err), "is not replaced here") {
			t.Errorf("got %v", err)
		}
	})
}

func TestADeviceDoesNotStayWithoutItsWillAfterTheGracePeriod(t *testing.T) {
	withPolicy(t, `recheck: "1s", grace: "5s"`, func(t *testing.T, s *policySite) {
		wills := natsgo.Subscribe(t, s.admin, "room.*")
		c := s.device(4, mqtt.Connect{Will: &mqtt.Packet{Topic: "room/1"}})
		s.down.Store(true)
		c.ExpectClosed()
		natsgo.Expect(t, wills, "room.1", "")
	})
}

func TestABackendThatHangsCostsAnHTTPCallerOneTimeout(t *testing.T) {
	withPolicy(t, "", func(t *testing.T, s *policySite) {
		s.delay.Store(int64(5 * time.Second))
		for _, subject := range []string{"room.1", "room.2", "room.3", "news"} {
			response, err := vnet.HTTPClient().Post("http://ann:pw@"+policyHTTP+"/v1/publish/"+subject, "", nil)
			must(t, err)
			response.Body.Close()
			if (response.StatusCode == http.StatusServiceUnavailable) == (subject == "news") {
				t.Errorf("%s: %s", subject, response.Status)
			}
		}
		s.expectCalls(1)
	})
}

func TestADeviceThatMovesBetweenServersInGoodOrderIsNotFlapping(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		p, c := new(policy), testcluster.Start(t, testcluster.Options{})
		p.delay.Store(int64(100 * time.Millisecond))
		servers := []*testcluster.Server{c.Reserve(), c.Reserve(), c.Reserve()}
		address := func(i int) string { return fmt.Sprint("127.0.0.1:", 1883+i%3) }
		for i, s := range servers {
			s.Drivers = new(testcluster.Drivers())
			s.Drivers.Auth = append(s.Drivers.Auth, p)
			s.Settings.Routes = []string{servers[(i+1)%3].RouteURL(), servers[(i+2)%3].RouteURL()}
			s.Settings.Config = jetStream(t) + fmt.Sprintf(`mqtt { listen: %q }
				authorization { users: [{user: ann, password: pw, permissions { publish { authorize: "room.*" } }}] }
				auth: [{ driver: userpass }, { driver: policy }]`, address(i))
			s.Start()
			t.Cleanup(s.Stop)
		}
		c.AwaitMesh()
		rooms := natsgo.Subscribe(t, servers[0].Connect(nats.UserInfo("ann", "pw")), "room.*")
		time.Sleep(10 * time.Second)
		for i := range 9 {
			device := mqtt.Open(t, address(i), 4, mqtt.Connect{ID: "d", User: "ann", Password: "pw"})
			device.Send(mqtt.Packet{Topic: "room/1"}, mqtt.Packet{Type: mqtt.DISCONNECT})
		}
		for range 9 {
			natsgo.Expect(t, rooms, "room.1", "")
		}
	})
}
