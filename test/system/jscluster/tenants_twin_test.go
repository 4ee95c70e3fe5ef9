//go:build integration

package jscluster

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/plugins/streams/storemove"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/system/mqtt"
)

// twinTenants are two configured accounts, two of a template and two of a plugin.
var twinTenants = []string{"k-1", "k-2", "c-1", "c-2", "p-1", "p-2"}

// twins runs each operation for all of twinTenants.
type twins struct {
	*tenantCluster
	random *rand.Rand
	// The addresses of the listeners, by server.
	mqtt, http, leaf map[string]string

	step       int
	maxStreams int64
	stored     []string // in each tenant's stream S, with TENANT for its name
	news       uint64   // the number of messages in each tenant's stream NEWS
	stores     [2]string
}

func TestConfiguredTemplateAndPluginAccountsBehaveAlike(t *testing.T) {
	for seed := range testsize.Pick[uint64](1, 8) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				w := startTwins(t, seed)
				operations := []func(){
					w.publish, w.createStream, w.useBucket, w.order, w.sendNews, w.useMQTT, w.useHTTP, w.useLeaf,
					w.raiseLimit, w.restartOne, w.restartAll, w.stepDown, w.moveStore, w.idle,
				}
				w.order() // the tenants have no streams yet, and are forgotten
				w.idle()
				w.createFixedStreams()
				for range testsize.PickExtended(t, 1, 3) {
					for _, i := range w.random.Perm(len(operations)) {
						w.step++
						operations[i]()
					}
					w.readAll()
				}
			})
		})
	}
}

func startTwins(t *testing.T, seed uint64) *twins {
	w := &twins{
		tenantCluster: reserveTenantCluster(t, 3, true, ""), random: rand.New(rand.NewPCG(seed, 79)),
		mqtt: map[string]string{}, http: map[string]string{}, leaf: map[string]string{},
		maxStreams: 9, stores: [2]string{"main", "spare"},
	}
	w.directory.maxStreams.Store(w.maxStreams)
	dir := filepath.ToSlash(t.TempDir())
	for _, s := range w.Servers {
		t.Cleanup(s.Stop) // before dir is removed
		w.mqtt[s.Name], w.http[s.Name], w.leaf[s.Name] = s.ReserveLeafAddr(), s.ReserveLeafAddr(), s.ReserveLeafAddr()
		w.base[s.Name] += fmt.Sprintf(`mqtt { listen: %q }
			modules { httpapi { listen: %q } }
			leafnodes { listen: %q }
			storage {
			  default: main, replicated: main
			  main { driver: file, dir: "%[4]s/main", journal_size: 1MB }
			  spare { driver: file, dir: "%[4]s/spare", journal_size: 1MB }
			}
			`, w.mqtt[s.Name], w.http[s.Name], w.leaf[s.Name], dir+"/"+s.Name)
		s.Settings.Config = w.base[s.Name] + w.config()
	}
	w.start()
	return w
}

func (w *twins) config() string {
	return fmt.Sprintf(`accounts { k-1 { %s }, k-2 { %s } }
		account_templates { customer { match: "c-*", %s } }
		auth: [{ driver: userpass }, { driver: directory, accounts: [k-1, k-2, "c-*", p-1, p-2] }]
		transforms: [{ name: stamp, driver: rule, on: publish, accounts: [k-1, k-2, "c-*", p-1, p-2]
		  subjects: "orders.>", config { rules: [{ headers { Stamp: 'publisher.user' } }] } }]
		`, tenantBody("k-1", w.maxStreams), tenantBody("k-2", w.maxStreams), tenantBody("{{account()}}", w.maxStreams))
}

func (w *twins) anyServer() *testcluster.Server { return w.Servers[w.random.IntN(len(w.Servers))] }

// compare has every tenant do the same, and expects the same result but for its own name. The name of another tenant
// therefore fails the test. Unless want is empty, it is that result, with TENANT for the name.
func (w *twins) compare(what, want string, do func(tenant string) string) {
	w.t.Helper()
	for _, tenant := range twinTenants {
		got := strings.ReplaceAll(do(tenant), tenant, "TENANT")
		if want == "" {
			want = got
		}
		if got != want {
			w.t.Fatalf("step %d, %s: %s got %q, want %q", w.step, what, tenant, got, want)
		}
	}
}

// compareOnAnyServer is compare with a new connection for each tenant.
func (w *twins) compareOnAnyServer(what, want string, do func(c *client, tenant string) string) {
	w.t.Helper()
	w.compare(what, want, func(tenant string) string {
		c := connect(w.t, w.anyServer(), tenant)
		defer c.nc.Close()
		return do(c, tenant)
	})
}

func (w *twins) text(tenant string) string { return fmt.Sprintf("%s at %d", tenant, w.step) }

// willStore notes the message that each tenant is about to store in S, and returns its sequence.
func (w *twins) willStore() string {
	w.stored = append(w.stored, w.text("TENANT"))
	return fmt.Sprint(len(w.stored))
}

func (w *twins) createFixedStreams() {
	w.compareOnAnyServer("create", "3", func(c *client, _ string) string {
		c.must("STREAM.CREATE.NEWS", newsStream, nil)
		_, err := c.CreateKeyValue(c.ctx, jetstream.KeyValueConfig{Bucket: "B", Replicas: 3})
		check(w.t, err)
		return fmt.Sprint(c.create("S", 3, "").Config.Replicas)
	})
	w.useMQTT() // its streams count against the limit
}

func (w *twins) store(c *client, tenant string) string {
	ack, err := c.tryPublish("S.x", w.text(tenant))
	check(w.t, err)
	return fmt.Sprint(ack.Sequence)
}

func (w *twins) publish() { w.compareOnAnyServer("publish", w.willStore(), w.store) }

// createStream creates streams until the limit refuses one.
func (w *twins) createStream() {
	w.compareOnAnyServer("create up to the limit", "", func(c *client, _ string) string {
		for n := 0; ; n++ {
			name := fmt.Sprint("X", w.step, "_", n)
			if err := c.call("STREAM.CREATE."+name, streamConfig(name, 1, ""), nil); err != nil {
				info, failure := c.AccountInfo(c.ctx)
				check(w.t, failure)
				if int64(info.Streams) != w.maxStreams {
					w.t.Fatalf("refused with %d of %d streams: %v", info.Streams, w.maxStreams, err)
				}
				return fmt.Sprintf("%d created, then %v, limits %+v", n, err, info.Limits)
			}
		}
	})
}

func (w *twins) useBucket() {
	w.compareOnAnyServer("put", "", func(c *client, tenant string) string {
		bucket, err := c.KeyValue(c.ctx, "B")
		check(w.t, err)
		revision, err := bucket.PutString(c.ctx, "key", w.text(tenant))
		check(w.t, err)
		return fmt.Sprint(revision)
	})
	time.Sleep(time.Second) // a follower may answer
	w.compareOnAnyServer("get", w.text("TENANT"), func(c *client, _ string) string {
		bucket, err := c.KeyValue(c.ctx, "B")
		check(w.t, err)
		entry, err := bucket.Get(c.ctx, "key")
		check(w.t, err)
		return string(entry.Value())
	})
}

// order calls a service of the shop through the transform, and one of the system account.
func (w *twins) order() {
	shop := connect(w.t, w.anyServer(), "shop")
	defer shop.nc.Close()
	_, err := shop.nc.Subscribe("orders.>", func(m *nats.Msg) {
		_ = m.Respond([]byte(m.Subject + " by " + m.Header.Get("Stamp"))) // the requester notices a failure
	})
	check(w.t, err)
	time.Sleep(time.Second) // for the interest
	w.compareOnAnyServer("order", "orders.TENANT.new by TENANT, true", func(c *client, tenant string) string {
		m, err := c.nc.Request("orders.new", nil, testcluster.Patience)
		check(w.t, err)
		info, err := c.nc.Request("$SYS.REQ.USER.INFO", nil, testcluster.Patience)
		check(w.t, err)
		return fmt.Sprint(string(m.Data), ", ", strings.Contains(string(info.Data), `"account":"`+tenant+`"`))
	})
}

// sendNews publishes to the tenants' streams while they are not connected.
func (w *twins) sendNews() {
	shop := connect(w.t, w.anyServer(), "shop")
	defer shop.nc.Close()
	for _, tenant := range twinTenants {
		natsgo.Publish(w.t, shop.nc, "news."+tenant+".sale", w.text(tenant))
	}
	natsgo.Flush(w.t, shop.nc)
	time.Sleep(time.Second)
	w.news++
	w.compareOnAnyServer("news", fmt.Sprint(w.news, w.text("TENANT")), func(c *client, _ string) string {
		stream, err := c.Stream(c.ctx, "NEWS")
		check(w.t, err)
		last, err := stream.GetLastMsgForSubject(c.ctx, "news.sale")
		check(w.t, err)
		return fmt.Sprint(last.Sequence, string(last.Data))
	})
}

func (w *twins) useMQTT() {
	open := func(tenant, id string) *mqtt.Client {
		return mqtt.Open(w.t, w.mqtt[w.anyServer().Name], 5, mqtt.Connect{ID: id, User: tenant, Password: tenant})
	}
	w.compare("MQTT publish", "", func(tenant string) string {
		c := open(tenant, "publisher")
		defer c.Disconnect()
		return fmt.Sprint(c.Publish(mqtt.Packet{Topic: "state", Payload: w.text(tenant), QoS: 1, Retain: true}))
	})
	time.Sleep(time.Second)
	w.compare("MQTT retained", w.text("TENANT"), func(tenant string) string {
		c := open(tenant, "subscriber")
		defer c.Disconnect()
		c.Subscribe("state", 0)
		return c.Expect(mqtt.PUBLISH).Payload
	})
}

func (w *twins) useHTTP() {
	want := `200 {"stream":"S","seq":` + w.willStore() + "}"
	web := vnet.HTTPClient()
	defer web.CloseIdleConnections()
	w.compare("HTTP", want, func(tenant string) string {
		url := "http://" + w.http[w.anyServer().Name] + "/v1/store/S.x"
		request, err := http.NewRequest(http.MethodPost, url, strings.NewReader(w.text(tenant)))
		check(w.t, err)
		request.SetBasicAuth(tenant, tenant)
		response, err := web.Do(request)
		check(w.t, err)
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		check(w.t, err)
		return fmt.Sprint(response.StatusCode, " ", strings.TrimSpace(string(body)))
	})
}

// useLeaf stores a message from a leaf node that has a connection for each tenant.
func (w *twins) useLeaf() {
	var accounts, remotes strings.Builder
	for _, tenant := range twinTenants {
		fmt.Fprintf(&accounts, "%[1]s { users: [{ user: %[1]s, password: %[1]s }] }\n", tenant)
		hub := w.leaf[w.anyServer().Name]
		fmt.Fprintf(&remotes, "{ account: %[1]s, url: \"nats://%[1]s:%[1]s@%s\" }\n", tenant, hub)
	}
	leaf := testcluster.Start(w.t, testcluster.Options{}).Add(testcluster.Settings{
		Standalone: true,
		Config:     fmt.Sprintf("server_name: leaf\naccounts { %s }\nleafnodes { remotes: [%s] }", &accounts, &remotes),
	})
	defer leaf.Stop()
	leaf.AwaitLeafs(len(twinTenants))
	w.compare("leaf node", w.willStore(), func(tenant string) string {
		return w.store(connect(w.t, leaf, tenant), tenant)
	})
}

func (w *twins) raiseLimit() {
	w.maxStreams++
	w.directory.maxStreams.Store(w.maxStreams)
	w.reload(w.config())
}

func (w *twins) restartOne() { w.restart(w.anyServer()) }

func (w *twins) restartAll() { w.restart(w.Servers...) }

// restart goes on with what only a server that has loaded the tenants by itself can do.
func (w *twins) restart(servers ...*testcluster.Server) {
	for _, s := range servers {
		s.Stop()
	}
	for _, s := range servers {
		s.Start()
	}
	w.AwaitMesh()
	w.awaitHealthy()
	time.Sleep(10 * time.Second) // for the elections
	w.sendNews()
}

func (w *twins) stepDown() {
	connect(w.t, w.anyServer(), "sys").must("META.LEADER.STEPDOWN", "", nil)
	w.compareOnAnyServer("step down", w.willStore(), func(c *client, tenant string) string {
		c.stepDown("S")
		return w.store(c, tenant)
	})
	w.awaitVoters()
}

func (w *twins) moveStore() {
	result, err := (&swapCluster{cluster: w.cluster}).moveStore(storemove.Selection{From: w.stores[0], To: w.stores[1]})
	if err != nil || len(result.Failures) > 0 {
		w.t.Fatalf("got %+v, %v", result, err)
	}
	w.compare("store move", "left behind: false", func(tenant string) string {
		return fmt.Sprint("left behind: ", strings.Contains(strings.Join(result.Holders, "\n"), tenant))
	})
	w.stores[0], w.stores[1] = w.stores[1], w.stores[0]
	time.Sleep(10 * time.Second) // for the elections
	w.publish()
}

// idle lasts long enough for a server to forget unused accounts.
func (w *twins) idle() { time.Sleep(25 * time.Second) }

func (w *twins) readAll() {
	w.compareOnAnyServer("read", fmt.Sprint(w.stored), func(c *client, _ string) string {
		reader, err := c.OrderedConsumer(c.ctx, "S", jetstream.OrderedConsumerConfig{})
		check(w.t, err)
		var texts []string
		poll.Until(w.t, func() error {
			batch, err := reader.FetchNoWait(100)
			check(w.t, err)
			for m := range batch.Messages() {
				texts = append(texts, string(m.Data()))
			}
			if len(texts) < len(w.stored) {
				return fmt.Errorf("read only %q", texts)
			}
			return nil
		})
		return fmt.Sprint(texts)
	})
}
