package kitcheck

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/system/mqtt"
)

// BucketGrant completes the place of a probe for [Twins].
const BucketGrant = `, grants: { kv: "AUTH/users" }`

// Twins describes an authorizer that looks up the answer under probe.AnswerKey.
type Twins struct {
	Entry   string // of auth
	Dir     string // of a single server; "" for any
	Servers int
	// Store saves answers by their keys. If it is nil, they go into the bucket AUTH/users.
	Store func(answers map[string]string)
}

// twinSite is the servers of one run. Each pair of twins has the users asks-N and static-N, in accounts of those names.
type twinSite struct {
	Twins
	t         *testing.T
	servers   []*server.Server
	bases     []string // of their configurations
	websocket string   // like http, an address of the first server
	http      string
	policies  []policy
	answers   map[string]string
	version   int // of the policies
}

// twin is a user's client, and one without restrictions in the same account, on the last server.
type twin struct {
	twinClient
	peer *natsClient
}

// RunTwins checks that random policies, operations and revocations give a user with a list authorize the same
// deliveries and violations as a twin with static permissions, in each protocol.
func RunTwins(t *testing.T, o Twins) {
	protocols := []string{"nats", "mqtt", "websocket", "http"}
	seed := testsize.Pick(uint64(len(t.Name())), rand.Uint64())
	t.Logf("seed %d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	s := &twinSite{Twins: o, t: t, answers: make(map[string]string)}
	for range len(protocols) * testsize.Pick(2, 8) {
		s.policies = append(s.policies, randomPolicy(random))
	}
	s.start()
	s.storeAnswers()
	var pairs [][2]twin
	for i := range s.policies {
		protocol := protocols[i%len(protocols)]
		pair := [2]twin{s.dial(protocol, fmt.Sprint("asks-", i)), s.dial(protocol, fmt.Sprint("static-", i))}
		pairs = append(pairs, pair)
		s.compareOperations(random, i, pair)
		s.compareDeliveries(i, pair)
		pair[0].leave()
		pair[1].leave()
		s.policies[i].revokeSome(random)
	}
	s.storeAnswers()
	for i, running := range s.servers {
		running.Reload(s.bases[i] + s.accounts())
	}
	for i, pair := range pairs {
		pair[0].resume()
		pair[1].resume()
		s.compareDeliveries(i, pair)
	}
}

func (s *twinSite) start() {
	var routes []string
	for range s.Servers {
		routes = append(routes, freeport.Addr(s.t))
	}
	s.websocket = freeport.Addr(s.t)
	s.http = freeport.Addr(s.t)
	for i, route := range routes {
		base := fmt.Sprintf(`server_name: n%d, jetstream { store_dir: %q }, authorization { timeout: 60 }
			auth: [{ driver: userpass }, { %s }]
			`, i, s.t.TempDir(), s.Entry)
		if i == 0 {
			base += fmt.Sprintf(`mqtt { listen: "127.0.0.1:-1", stream_replicas: 1, js_api_timeout: "1m" }
				websocket { listen: %q, no_tls: true }, modules { httpapi { listen: %q } }
				`, s.websocket, s.http)
		}
		if s.Servers > 1 {
			base += fmt.Sprintf("cluster { name: c, listen: %q, routes: [\"nats://%s\"] }\n",
				route, strings.Join(routes, `", "nats://`))
		}
		s.bases = append(s.bases, base)
		s.servers = append(s.servers, server.Start(s.t, server.Options{Dir: s.Dir, Config: base + s.accounts()}))
	}
	admin := natsgo.Connect(s.t, s.servers[0].URL("admin:pw"))
	js, err := admin.JetStream()
	must(s.t, err)
	var bucket nats.KeyValue
	poll.Until(s.t, func() error { // until JetStream works, which MQTT needs too
		bucket, err = js.CreateKeyValue(&nats.KeyValueConfig{Bucket: "users", Storage: nats.MemoryStorage})
		return err
	})
	if s.Store == nil {
		s.Store = func(answers map[string]string) {
			for key, answer := range answers {
				(&Client{admin, s.t}).Put(bucket, key, answer)
			}
		}
	}
}

func (s *twinSite) accounts() string {
	const account = `"%s-%d" { jetstream: enabled, users: [
		{user: "%[1]s-%[2]d", password: pw, permissions: %[3]s}, {user: "%[1]s-%[2]d-peer", password: pw}] }
		`
	var text strings.Builder
	text.WriteString(`accounts { AUTH { jetstream: enabled, users: [
		{user: admin, password: pw}, {user: scout, password: pw, permissions { publish { authorize: ">" } }}] }
		`)
	for i, p := range s.policies {
		onDemand, static := p.permissions()
		fmt.Fprintf(&text, account, "asks", i, onDemand)
		fmt.Fprintf(&text, account, "static", i, static)
	}
	return text.String() + "}"
}

// storeAnswers returns when the first server sees the current policies.
func (s *twinSite) storeAnswers() {
	for i, p := range s.policies {
		p.answers(fmt.Sprint("asks-", i), s.answers)
	}
	s.Store(s.answers)
	s.version++
	s.Store(map[string]string{fmt.Sprint("publish.scout.", s.version): "allow"})
	scout := dialNATS(s.t, s.servers[0].URL(""), "scout", marker)
	poll.Until(s.t, func() error {
		if !scout.publish(fmt.Sprint(s.version)) {
			return scout.nc.LastError()
		}
		return nil
	})
}

func (s *twinSite) dial(protocol, user string) twin {
	w := twin{peer: dialNATS(s.t, s.servers[s.Servers-1].URL(""), user+"-peer", marker)}
	for _, name := range literals {
		w.peer.subscribe(name, "")
	}
	switch protocol {
	case "nats":
		w.twinClient = dialNATS(s.t, s.servers[0].URL(""), user, marker)
	case "websocket":
		w.twinClient = dialNATS(s.t, "ws://"+s.websocket, user, marker)
	case "mqtt":
		w.twinClient = dialMQTT(s.t, mqtt.Addr(s.servers[0]), user)
	default:
		w.twinClient = httpClient{s.t, "http://" + user + ":pw@" + s.http}
	}
	s.awaitInterest(w.peer.nc, user)
	return w
}

// awaitInterest makes the first and the last server pass all of an account's messages to each other.
func (s *twinSite) awaitInterest(last *nats.Conn, user string) {
	if s.Servers == 1 {
		return
	}
	first := natsgo.Connect(s.t, s.servers[0].URL(user+"-peer:pw"), nats.NoEcho())
	for _, nc := range []*nats.Conn{first, last} {
		_, err := nc.Subscribe(">", func(m *nats.Msg) {
			if m.Subject == "ping" {
				_ = m.Respond(nil) // the request is repeated
			}
		})
		must(s.t, err)
	}
	for _, nc := range []*nats.Conn{first, last} {
		poll.Until(s.t, func() error {
			_, err := nc.Request("ping", nil, nats.DefaultTimeout)
			return err
		})
	}
}

func (s *twinSite) compareOperations(random *rand.Rand, i int, pair [2]twin) {
	for range 16 {
		published, subscribed := literals[random.IntN(len(literals))], patterns[random.IntN(len(patterns))]
		queue := []string{"", "workers"}[random.IntN(2)]
		must(s.t, s.compare(i, pair, func(w twin) string {
			return fmt.Sprintln(published, w.publish(published), subscribed, w.subscribe(subscribed, queue))
		}))
	}
	must(s.t, s.compare(i, pair, func(w twin) string {
		w.publish(marker)
		return fmt.Sprint("the peer has got ", w.peer.received())
	}))
}

// compareDeliveries sends a message on each subject in both directions, until the re-checks are through.
func (s *twinSite) compareDeliveries(i int, pair [2]twin) {
	poll.Until(s.t, func() error {
		return s.compare(i, pair, func(w twin) string {
			var allowed []bool
			for _, name := range literals {
				allowed = append(allowed, w.publish(name))
			}
			w.publish(marker)
			sent := w.peer.received()
			for _, name := range literals {
				w.peer.publish(name)
			}
			w.peer.publish(marker)
			return fmt.Sprint("allowed ", allowed, ", sent ", sent, ", received ", w.received())
		})
	})
}

func (s *twinSite) compare(i int, pair [2]twin, observe func(twin) string) error {
	got, want := observe(pair[0]), observe(pair[1])
	if got == want {
		return nil
	}
	onDemand, static := s.policies[i].permissions()
	return fmt.Errorf("%T with %s:\n%s\nits twin with %s:\n%s", pair[0].twinClient, onDemand, got, static, want)
}
