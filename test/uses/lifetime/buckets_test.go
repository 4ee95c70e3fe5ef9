//go:build integration

package lifetime

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// bucket is the bucket "customers" of an account.
type bucket struct {
	nats.KeyValue
	t  *testing.T
	nc *nats.Conn
	js nats.JetStreamContext
}

func (s *site) bucket(user string) *bucket {
	b := &bucket{t: s.t, nc: s.as(user)}
	s.t.Cleanup(b.nc.Close)
	var err error
	b.js, err = b.nc.JetStream(nats.MaxWait(testcluster.Patience))
	must(s.t, err)
	b.KeyValue, err = b.js.CreateKeyValue(&nats.KeyValueConfig{Bucket: "customers"})
	must(s.t, err)
	return b
}

func (b *bucket) put(key, value string) {
	_, err := b.PutString(key, value)
	must(b.t, err)
}

// churn puts and deletes n keys.
func (b *bucket) churn(n int) {
	for i := range n {
		subject := fmt.Sprintf("$KV.customers.gone-%d-%d", n, i)
		must(b.t, b.nc.Publish(subject, []byte("x")))
		must(b.t, b.nc.PublishMsg(&nats.Msg{Subject: subject, Header: nats.Header{"KV-Operation": {"DEL"}}}))
	}
}

func (s *site) awaitLookup(key, want string) {
	s.t.Helper()
	poll.Until(s.t, func() error {
		if got := s.call("app", "call.lookup", key); !strings.Contains(got, want) {
			return fmt.Errorf("key %s is %q, want %q", key, got, want)
		}
		return nil
	})
}

func TestDeletedKeysTakeNoRoomInACopy(t *testing.T) {
	t.Parallel()
	for name, place := range probes {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := start(t, transform("probe", place(t), "kv: customers, kv_memory: 16KB"))
			b := s.bucket("app")
			n := testsize.Pick(100, 1000)
			for _, keys := range []int{n, 10 * n} {
				b.churn(keys)
				b.put("live", fmt.Sprint("after ", keys))
				s.awaitLookup("live", fmt.Sprint("after ", keys))
			}
			s.Stop()
			s.Start()
			s.awaitLookup("live", "after")
		})
	}
}

func TestARemovedKeyAmongManyDeletedOnesClosesItsConnection(t *testing.T) {
	t.Parallel()
	const door = `export default (a, ctx) =>
  ctx.kv("APP/customers").get(a.user) ? { user: a.user, account: "APP" } : undefined`
	s := start(t, fmt.Sprintf(`auth: [{ driver: userpass }, { %s, grants { kv: "APP/customers", kv_memory: 16KB } }]`,
		sandboxed("script", scriptPath(t, door))))
	b := s.bucket("app")
	b.churn(1000)
	logIn := func(user string) (nc *nats.Conn) {
		b.put(user, "x")
		poll.Until(t, func() (err error) {
			nc, err = nats.Connect(s.URL(), nats.UserInfo(user, "pw"), nats.NoReconnect())
			return err
		})
		t.Cleanup(nc.Close)
		return nc
	}
	stays := logIn("gone-1000-0") // a key that comes back
	for user, remove := range map[string]func(string) error{
		"deleted": func(key string) error { return b.Delete(key) },
		"purged":  func(key string) error { return b.Purge(key) },
		"without-marker": func(key string) error {
			return b.js.PurgeStream("KV_customers", &nats.StreamPurgeRequest{Subject: "$KV.customers." + key})
		},
	} {
		nc := logIn(user)
		must(t, remove(user))
		poll.Until(t, func() error {
			if !nc.IsClosed() {
				return fmt.Errorf("%s is still connected", user)
			}
			return nil
		})
	}
	must(t, stays.Flush())
}

// expectWarning checks whether doctor and the alert's metric warn of a grant.
func (s *site) expectWarning(grant, holder string, want bool) {
	s.t.Helper()
	warns := false
	for _, c := range wiring.Get[wiring.PluginConditions](s.Node().Host())(s.t.Context()) {
		warns = warns || c.Name == holder && strings.Contains(c.Summary, "of the grant "+grant)
	}
	series := fmt.Sprintf(`gnatsd_grant_usage_ratio\{grant=%q,holder=%q.*\} (0\.[89]|1\n)`, grant, holder)
	if alerts := regexp.MustCompile(series).MatchString(s.metrics()); warns != want || alerts != want {
		s.t.Errorf("for %s, doctor warns: %v, and the metric: %v; want %v", holder, warns, alerts, want)
	}
}

func TestACopyWarnsFromFourFifthsOnAndRecoversByDeletions(t *testing.T) {
	t.Parallel()
	s := start(t, transform("probe", "driver: probe", "kv: customers, kv_memory: 1310")) // for ten keys
	b := s.bucket("app")
	for i := range 10 {
		b.put(fmt.Sprint("k", i), "!")
		s.awaitLookup(fmt.Sprint("k", i), "!")
		s.expectWarning("kv_memory", "bucket:APP/customers", i+1 >= 8)
	}
	b.put("excess", "!")
	s.awaitLookup("k0", "kv_memory")
	s.expectWarning("kv_memory", "bucket:APP/customers", true)
	must(t, b.Delete("excess")) // which makes the stream larger
	s.awaitLookup("k0", "!")
}

func TestStateWarnsFromFourFifthsOn(t *testing.T) {
	t.Parallel()
	script := scriptPath(t, `export default (m, ctx) => { ctx.state.set("k", m.text()) }`)
	s := start(t, transform("keep", sandboxed("script", script), "state: 10000"))
	for size, warns := range map[int]bool{7000: false, 8500: true} {
		s.expect("app", "call.any", strings.Repeat("x", size), "xxx")
		s.expectWarning("state", "transform:keep", warns)
	}
}
