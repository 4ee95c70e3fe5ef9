package kitcheck

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/nats-io/nats.go"
	"golang.org/x/crypto/bcrypt"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/system/plugins/probe"
)

// AuthConfig returns the configuration for [RunAuth]. place says where the probe lives.
func AuthConfig(t *testing.T, place string) string {
	return fmt.Sprintf(`jetstream { store_dir: %q }
		accounts { AUTH { jetstream: enabled, users: [{user: admin, password: pw}] }, APP {}, OTHER {} }
		authorization { timeout: 60 }
		auth: [{ driver: userpass }, { %s, grants: { kv: "AUTH/users", ask: "AUTH/account", counters: true } }]`,
		t.TempDir(), place)
}

// RunAuth checks every host service of an authenticator like probe.AuthDriver, on a server that has [AuthConfig].
func RunAuth(t *testing.T, url string) {
	admin := &Client{natsgo.Connect(t, url, nats.UserInfo("admin", "pw")), t}
	awaitLogin(t, url, "ann", "secret", "unavailable") // no bucket
	hash, err := bcrypt.GenerateFromPassword([]byte("secret"), bcrypt.MinCost)
	admin.must(err)
	kv := admin.Bucket(nats.KeyValueConfig{Bucket: "users", Storage: nats.MemoryStorage})
	users := []string{"announcer", "bob", "member", "ann"}
	admin.Put(kv, "subscribe.member.room.1", "allow")
	admin.Put(kv, "subscribe.member.outside", "allow")
	for _, user := range users {
		admin.Put(kv, user, string(hash))
	}
	awaitLogin(t, url, "ann", "wrong", "violation")
	awaitLogin(t, url, "stranger", "secret", "violation")
	awaitLogin(t, url, "ann", "secret", "unavailable") // no responder

	var account atomic.Value
	account.Store("")
	_, err = admin.Subscribe("account", func(m *nats.Msg) {
		if account.Load() == "" {
			_ = m.RespondMsg(&nats.Msg{Header: nats.Header{"Nats-Service-Error": {"the database is down"}}})
			return
		}
		for _, user := range users {
			if want := probe.Digests(user); bytes.Equal(m.Data, want) || string(m.Data) == hex.EncodeToString(want) {
				_ = m.Respond([]byte(account.Load().(string)))
			}
		}
	})
	admin.must(err)
	natsgo.Flush(t, admin.Conn)
	awaitLogin(t, url, "ann", "secret", "unavailable")
	account.Store("APP")
	ann, bob := awaitLogin(t, url, "ann", "secret", ""), awaitLogin(t, url, "bob", "secret", "")

	admin.must(kv.Delete("bob"))
	awaitClosed(t, bob)
	natsgo.Flush(t, ann)

	checkMember(t, awaitLogin(t, url, "member", "secret", ""), kv)
	account.Store("OTHER")
	awaitLogin(t, url, "announcer", "secret", "")
	awaitClosed(t, ann)
}

// RunAuthCounters checks the counters of probe.AuthDriver, on a server that has [AuthConfig].
func RunAuthCounters(t *testing.T, url string) {
	for _, want := range []string{"violation", "", "violation"} {
		awaitLogin(t, url, "counted", "secret", want)
	}
}

// checkMember checks the list authorize that the probe has returned, and that a changed key ends a subscription.
func checkMember(t *testing.T, nc *nats.Conn, kv nats.KeyValue) {
	for _, subject := range []string{"room.1", "room.2", "outside"} {
		want := subject == "room.1"
		if got := (&natsClient{t: t, nc: nc, messages: make(chan *nats.Msg)}).subscribe(subject, ""); got != want {
			t.Errorf("the subscription to %s: got %v", subject, got)
		}
	}
	must(t, kv.Delete("subscribe.member.room.1"))
	poll.Until(t, func() error {
		if latest := fmt.Sprint(nc.LastError()); !strings.Contains(latest, `"room.1"`) {
			return fmt.Errorf("the subscription stays: %s", latest)
		}
		return nil
	})
}

// awaitLogin repeats a login until it fails with an error that contains want, or succeeds if that is empty.
func awaitLogin(t *testing.T, url, user, password, want string) (nc *nats.Conn) {
	t.Helper()
	quiet := nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})
	poll.Until(t, func() (err error) {
		nc, err = nats.Connect(url, nats.UserInfo(user, password), nats.NoReconnect(), nats.Timeout(patience), quiet)
		if err == nil {
			t.Cleanup(nc.Close)
			if want != "" {
				t.Fatalf("%s has logged in, want %q", user, want)
			}
		} else if want != "" && strings.Contains(strings.ToLower(err.Error()), want) {
			return nil
		}
		return err
	})
	return nc
}

func awaitClosed(t *testing.T, nc *nats.Conn) {
	t.Helper()
	poll.Until(t, func() error {
		if !nc.IsClosed() {
			return fmt.Errorf("%s is still connected", nc.Opts.User)
		}
		return nil
	})
}
