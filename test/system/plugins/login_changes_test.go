//go:build integration

package plugins

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// carelessDoor accepts the tokens that have a key, rejects those whose value is "blocked", and follows a value that
// begins with "see ". It ignores the errors of look-ups, and takes delay after each.
type carelessDoor struct {
	auth.NoAccounts
	auth.NoTick
	host  atomic.Value
	delay atomic.Int64
	calls atomic.Int64
}

func (*carelessDoor) Describe() auth.Description {
	token := []auth.AttemptField{auth.ReadsToken}
	return auth.Description{Name: "door", Options: option.NewTable(), Reads: token, CacheKey: token}
}

func (d *carelessDoor) Open(_ context.Context, _ *option.Settings, h host.Host) (auth.Authenticator, error) {
	d.host.Store(host.ServicesOf(h))
	return d, nil
}

func (*carelessDoor) Close(context.Context) error { return nil }

func (d *carelessDoor) Authenticate(ctx context.Context, a *auth.Attempt) (auth.Verdict, error) {
	d.calls.Add(1)
	for token := a.Token; ; {
		value, found, _ := d.host.Load().(host.Services).Lookup(ctx, "AUTH/keys", keyOf(token))
		time.Sleep(time.Duration(d.delay.Load()))
		next, refers := strings.CutPrefix(string(value), "see ")
		switch {
		case !found:
			return auth.Verdict{}, nil
		case string(value) == "blocked":
			return auth.Verdict{Outcome: auth.Reject}, nil
		case !refers:
			return auth.Verdict{Outcome: auth.Accept, Identity: &auth.Identity{User: a.Token, Key: a.Token}}, nil
		}
		token = next
	}
}

// startCarelessDoor starts a server whose last entry accepts the token "guest".
func startCarelessDoor(t *testing.T) (*testcluster.Server, *carelessDoor) {
	s, door := reserveSingle(t, testcluster.Options{}), new(carelessDoor)
	drivers := testcluster.Drivers()
	drivers.Auth = append(drivers.Auth, door)
	s.Drivers = &drivers
	s.Settings.Config = jetStream(t) + `
		accounts { AUTH { jetstream: enabled, users: [{user: admin, password: pw}] } }
		auth: [
			{ driver: userpass }
			{ driver: door, cache: "1h", grants: { kv: "AUTH/keys" } }
			{ driver: token, config: { token: guest } }
		]`
	s.Start()
	t.Cleanup(s.Stop)
	return s, door
}

func TestEveryWayToLoseAKeyClosesItsConnection(t *testing.T) {
	subject := "$KV.keys." + keyOf("ann")
	for name, lose := range map[string]func(k *keys) error{
		"purge of the key":    func(k *keys) error { return k.Purge(keyOf("ann")) },
		"purge of the stream": func(k *keys) error { return k.js.PurgeStream("KV_keys") },
		"purge of the subject": func(k *keys) error {
			return k.js.PurgeStream("KV_keys", &nats.StreamPurgeRequest{Subject: subject})
		},
		"deletion of the bucket": func(k *keys) error { return k.js.DeleteKeyValue("keys") },
		"expiry": func(*keys) error {
			time.Sleep(6 * time.Second)
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				s, _ := startCarelessDoor(t)
				k := createKeys(t, s, nats.KeyValueConfig{TTL: 8 * time.Second})
				k.add("bob", "ann", "carol")
				ann := login(t, s, "ann")
				must(t, lose(k))
				time.Sleep(1500 * time.Millisecond)
				expectConnected(t, false, ann)
				expectRefusal(t, s, "ann", "auth")
			})
		})
	}
}

func TestAMissingBucketLetsNoLaterEntryAccept(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s, _ := startCarelessDoor(t)
		expectRefusal(t, s, "guest", "authentication unavailable")
		k := createKeys(t, s, nats.KeyValueConfig{})
		k.add()
		login(t, s, "guest")
		must(t, k.js.DeleteKeyValue("keys"))
		time.Sleep(time.Second)
		expectRefusal(t, s, "guest", "authentication unavailable")
	})
}

func TestANewKeyRechecksTheLoginsThatFoundItAbsent(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s, door := startCarelessDoor(t)
		k := createKeys(t, s, nats.KeyValueConfig{})
		k.add("ann")
		guest, ann := login(t, s, "guest"), login(t, s, "ann")
		time.Sleep(time.Second)
		before := door.calls.Load()
		k.set("guest", "blocked")
		time.Sleep(10 * time.Second)
		expectConnected(t, false, guest)
		expectConnected(t, true, ann)
		if calls := door.calls.Load() - before; calls != 1 {
			t.Errorf("%d re-checks, want that of the guest alone", calls)
		}
		expectRefusal(t, s, "guest", "authorization violation") // which is cached
		must(t, k.Delete(keyOf("guest")))
		time.Sleep(time.Second)
		login(t, s, "guest")
	})
}

func TestAKeyThatChangesAfterItWasReadIsReadAgain(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s, door := startCarelessDoor(t)
		k := createKeys(t, s, nats.KeyValueConfig{})
		k.add("ann", "bob", "group")
		bob := login(t, s, "bob")
		door.delay.Store(int64(400 * time.Millisecond))

		time.AfterFunc(200*time.Millisecond, func() { k.set("ann", "blocked") })
		expectRefusal(t, s, "ann", "authorization violation")

		k.set("bob", "see group")
		time.Sleep(600 * time.Millisecond) // the re-check has read a key that the login had not
		k.set("group", "blocked")
		time.Sleep(3 * time.Second)
		expectConnected(t, false, bob)
	})
}

func TestChangesOfOtherKeysDoNotDelayALogin(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s, door := startCarelessDoor(t)
		k := createKeys(t, s, nats.KeyValueConfig{})
		k.add("ann", "bob")
		login(t, s, "bob")
		time.Sleep(time.Second)
		door.delay.Store(int64(500 * time.Millisecond))
		for i := range 20 {
			time.AfterFunc(time.Duration(i)*200*time.Millisecond, func() { k.set("bob", fmt.Sprint(i)) })
		}
		login(t, s, "ann")
		time.Sleep(10 * time.Second)
	})
}

func TestGrantsOfAnAuthenticatorNameAnAccountThatExists(t *testing.T) {
	t.Parallel()
	for grants, want := range map[string]string{
		`kv: keys`:        `"keys" does not name its account, want ACCOUNT/bucket`,
		`kv: "A/a.b"`:     "not a valid bucket name",
		`ask: "svc.>"`:    "want ACCOUNT/subject",
		`kv: "TYPO/keys"`: `the account "TYPO" of a grant is not defined`,
		`metrics: true`:   `unknown grant "metrics", want one of: kv, kv_memory, counters, ask`,
	} {
		s := reserveSingle(t, testcluster.Options{})
		s.Settings.Config = "accounts { A {} }\nauth: [{ driver: userpass, grants: { " + grants + " } }]"
		err := s.TryStart()
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", grants, err, want)
		}
	}
}

func TestALocalUserWhoPassedAFailingScriptIsCheckedUntilItDecides(t *testing.T) {
	path := filepath.Join(t.TempDir(), "ban.js")
	const source = `export default (a, ctx) => ctx.ask("AUTH/banned").text() === a.user ? ctx.reject() : undefined`
	must(t, os.WriteFile(path, []byte(source), 0o644))
	script := placeOf(t, "script", path)
	vnet.Test(t, func(t *testing.T) {
		s := startSingle(t, `accounts { AUTH { users: [{user: admin, password: pw}, {user: eve, password: pw}] } }
			auth: [{ `+script+`, grants: { ask: "AUTH/banned" } }, { driver: userpass }]`)
		admin := s.Connect(nats.UserInfo("admin", "pw"), nats.NoReconnect())
		eve := s.Connect(nats.UserInfo("eve", "pw"), nats.NoReconnect())
		time.Sleep(3 * time.Minute)
		expectConnected(t, true, admin, eve)
		var requests atomic.Int64
		_, err := admin.Subscribe("banned", func(m *nats.Msg) {
			requests.Add(1)
			_ = m.Respond([]byte("eve"))
		})
		must(t, err)
		time.Sleep(time.Minute)
		expectConnected(t, false, eve)
		expectConnected(t, true, admin)
		if n := requests.Load(); n != 2 {
			t.Errorf("%d checks after the recovery, want one for each user", n)
		}
	})
}

func TestABucketThatCopiesAnotherServesNoLogin(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s, _ := startCarelessDoor(t)
		k := createKeys(t, s, nats.KeyValueConfig{})
		k.add("ann")
		ann := login(t, s, "ann")
		info, err := k.js.StreamInfo("KV_keys")
		must(t, err)
		info.Config.Sources = []*nats.StreamSource{{Name: "KV_origin"}}
		_, err = k.js.UpdateStream(&info.Config)
		must(t, err)
		time.Sleep(2 * time.Second)
		expectRefusal(t, s, "ann", "authentication unavailable")
		time.Sleep(2*time.Minute + 5*time.Second)
		expectConnected(t, false, ann)

		must(t, k.js.DeleteKeyValue("keys"))
		k.KeyValue, err = k.js.CreateKeyValue(&nats.KeyValueConfig{Bucket: "origin"})
		must(t, err)
		k.add("ann")
		createKeys(t, s, nats.KeyValueConfig{Mirror: &nats.StreamSource{Name: "origin"}}).add()
		expectRefusal(t, s, "ann", "authentication unavailable")
	})
}
