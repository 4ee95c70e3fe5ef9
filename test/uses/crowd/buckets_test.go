//go:build integration

package crowd

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wire"
)

// keyReader accepts the users and allows the subjects that have a key in a bucket, as the manual's script does. A
// guest also needs a key in a second bucket.
type keyReader struct {
	backend
	services host.Services
	waited   atomic.Int64 // by the look-ups of Authorize, in virtual time
}

func (k *keyReader) Open(_ context.Context, _ *option.Settings, h host.Host) (auth.Authenticator, error) {
	k.services = host.ServicesOf(h)
	return k, nil
}

func (k *keyReader) Authenticate(ctx context.Context, a *auth.Attempt) (auth.Verdict, error) {
	if _, found, err := k.services.Lookup(ctx, "APP/members", a.User); !found {
		return auth.Verdict{Outcome: auth.Reject}, err
	}
	if strings.HasPrefix(a.User, "guest") {
		if _, found, err := k.services.Lookup(ctx, "APP/passes", a.User); !found {
			return auth.Verdict{Outcome: auth.Reject}, err
		}
	}
	verdict, err := k.backend.Authenticate(ctx, a)
	verdict.Identity.Account = "APP"
	return verdict, err
}

func (k *keyReader) Authorize(ctx context.Context, r *auth.Request) (auth.Decision, error) {
	began := time.Now()
	defer func() { k.waited.Add(int64(time.Since(began))) }()
	if _, found, err := k.services.Lookup(ctx, "APP/members", r.Subject); !found {
		return auth.Decision{Outcome: auth.Reject}, err
	}
	return auth.Decision{Outcome: auth.Accept}, nil
}

// bucketSite is three servers that are a distance apart. The bucket has the user ann.
type bucketSite struct {
	*testcluster.Cluster
	servers []*testcluster.Server
	buckets []nats.KeyValue // through each server
}

func withBucket(t *testing.T, replicas int, test func(*testing.T, *bucketSite)) {
	vnet.Test(t, func(t *testing.T) {
		b := &bucketSite{Cluster: testcluster.Start(t, testcluster.Options{})}
		b.servers = []*testcluster.Server{b.Reserve(), b.Reserve(), b.Reserve()}
		for i, s := range b.servers {
			s.Drivers = new(testcluster.Drivers())
			s.Drivers.Auth = append(s.Drivers.Auth, new(keyReader))
			s.Settings.Routes = []string{b.servers[(i+1)%3].RouteURL(), b.servers[(i+2)%3].RouteURL()}
			s.Settings.Config = fmt.Sprintf(`jetstream { store_dir: %q }, server_tags: "site%d"
				accounts { APP { jetstream: enabled, users: [{ user: admin, password: pw }] } }
				auth: [{ driver: userpass }, { driver: rooms, grants { kv: ["APP/members", "APP/passes"] } }]`,
				t.TempDir(), i)
			s.Start()
			t.Cleanup(s.Stop)
		}
		b.AwaitMesh()
		time.Sleep(10 * time.Second)
		for _, s := range b.servers {
			js, err := s.Connect(nats.UserInfo("admin", "pw")).JetStream()
			must(t, err)
			kv, err := js.CreateKeyValue(&nats.KeyValueConfig{Bucket: "members", Replicas: replicas})
			must(t, err)
			b.buckets = append(b.buckets, kv)
		}
		_, err := b.buckets[0].PutString("ann", "yes")
		must(t, err)
		time.Sleep(3 * time.Second)
		for i, s := range b.servers {
			wire.Ready(t, s.Addr, `"user":"ann"`).Close()
			b.Link(s, b.servers[(i+1)%3]).SetLatency(time.Duration(1+4*i) * distance / 4)
		}
		test(t, b)
	})
}

func TestAKeyCountsOnEveryServerOnceItIsAcknowledged(t *testing.T) {
	for _, replicas := range []int{1, 3} {
		withBucket(t, replicas, func(t *testing.T, b *bucketSite) {
			for i := range 9 {
				writer, reader := b.buckets[i/3], b.servers[i%3]
				_, err := writer.PutString(fmt.Sprint("user", i), "yes")
				must(t, err)
				c := wire.Ready(t, reader.Addr, fmt.Sprintf(`"user":"user%d"`, i))
				_, err = writer.PutString(fmt.Sprint("room.", i), "yes")
				must(t, err)
				c.Send(fmt.Sprintf("SUB room.%d 1\r\n", i))
				c.Sync()
			}
		})
	}
}

func TestAKeyThatIsReadOnlyAfterAnotherNewKeyCountsToo(t *testing.T) {
	withBucket(t, 3, func(t *testing.T, b *bucketSite) {
		// Each writer is beside its bucket. For the first server, the passes are much farther away than the members.
		var buckets []nats.KeyValue
		for i, name := range []string{"members", "passes"} {
			js, err := b.servers[i+1].Connect(nats.UserInfo("admin", "pw")).JetStream()
			must(t, err)
			if name == "members" {
				must(t, js.DeleteKeyValue(name))
			}
			place := &nats.Placement{Tags: []string{fmt.Sprint("site", i+1)}}
			kv, err := js.CreateKeyValue(&nats.KeyValueConfig{Bucket: name, Placement: place})
			must(t, err)
			buckets = append(buckets, kv)
		}
		for _, guest := range []string{"guest1", "guest2"} { // the first loads the copies
			time.Sleep(10 * time.Second)
			for _, kv := range buckets {
				_, err := kv.PutString(guest, "yes")
				must(t, err)
			}
			wire.Ready(t, b.servers[0].Addr, fmt.Sprintf(`"user":%q`, guest))
		}
	})
}

// refuse returns how long the refusal of a room without a key takes.
func refuse(c *wire.Conn, room string) time.Duration {
	began := time.Now()
	c.Send("SUB " + room + " 1\r\n")
	c.ExpectErr(fmt.Sprintf("Permissions Violation for Subscription to %q", room))
	return time.Since(began)
}

func TestAFloodOfRefusalsSharesTheChecksOfACopy(t *testing.T) {
	withBucket(t, 3, func(t *testing.T, b *bucketSite) {
		admin := b.servers[0].Connect(nats.UserInfo("admin", "pw"))
		checks, err := admin.SubscribeSync("$JS.API.STREAM.INFO.KV_members")
		must(t, err)
		must(t, admin.Flush())
		var clients sync.WaitGroup
		for i := range 100 {
			c := wire.Ready(t, b.servers[0].Addr, `"user":"ann"`)
			clients.Go(func() { refuse(c, fmt.Sprint("room.", i)) })
		}
		clients.Wait()
		if n, _, _ := checks.Pending(); n > 25 {
			t.Errorf("100 refusals have caused %d checks", n)
		}
	})
}

func TestALookUpOfAMissingKeyDoesNotHoldItsDriver(t *testing.T) {
	withBucket(t, 3, func(t *testing.T, b *bucketSite) {
		refuse(wire.Ready(t, b.servers[0].Addr, `"user":"ann"`), "room.none")
		drivers := b.servers[0].Drivers.Auth
		if waited := drivers[len(drivers)-1].(*keyReader).waited.Load(); waited > 0 {
			t.Errorf("the look-up has taken %v", time.Duration(waited))
		}
	})
}

func TestACopyRefusesPromptlyWhileJetStreamIsUnavailable(t *testing.T) {
	withBucket(t, 3, func(t *testing.T, b *bucketSite) {
		c := wire.Ready(t, b.servers[0].Addr, `"user":"ann"`)
		b.Link(b.servers[0], b.servers[1]).Stall()
		b.Link(b.servers[0], b.servers[2]).Stall()
		var took time.Duration
		for i := range 20 {
			took += refuse(c, fmt.Sprint("room.", i))
		}
		if took > 600*time.Millisecond {
			t.Errorf("20 refusals have taken %v", took)
		}
		b.Link(b.servers[0], b.servers[1]).Heal()
		b.Link(b.servers[0], b.servers[2]).Heal()
	})
}
