//go:build integration

package auth

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/virtual"
	"github.com/trellismq/trellis/test/kit/wire"
)

// await tries until a condition holds.
func await(t *testing.T, what string, holds func() bool) {
	t.Helper()
	poll := time.NewTicker(10 * time.Millisecond)
	defer poll.Stop()
	deadline := time.After(server.Patience)
	for !holds() {
		select {
		case <-poll.C:
		case <-deadline:
			t.Fatalf("waited for %s", what)
		}
	}
}

// update is the answer to an update or a deletion.
type update struct {
	Server struct{ Name, ID string }
	Data   *struct {
		Account string
		Code    int
		Message string
	}
	Error *struct {
		Account     string
		Code        int
		Description string
	}
}

// administrator is a connection of a user of the system account.
func administrator(t *testing.T, s *server.Server, r *realm.Realm) *nats.Conn {
	t.Helper()
	return natsgo.Connect(t, s.URL(""), r.System.User().Option(), nats.CustomInboxPrefix("_INBOX"))
}

// request sends a request about claims and returns the answer.
func request(t *testing.T, nc *nats.Conn, subject, body string) update {
	t.Helper()
	m, err := nc.Request(subject, []byte(body), natsgo.Patience)
	if err != nil {
		t.Fatalf("%s: %v", subject, err)
	}
	var answer update
	if err := json.Unmarshal(m.Data, &answer); err != nil {
		t.Fatalf("%s: %v in %s", subject, err, m.Data)
	}
	if answer.Server.Name == "" || answer.Server.ID == "" {
		t.Errorf("%s: the server says nothing of itself: %s", subject, m.Data)
	}
	return answer
}

// updated expects an update to succeed with this message.
func updated(t *testing.T, answer update, account, message string) {
	t.Helper()
	if d := answer.Data; d == nil || d.Account != account || d.Code != 200 || d.Message != message {
		t.Errorf("answer %+v %+v, want %q", answer.Data, answer.Error, message)
	}
}

// failed expects an update to fail with this description.
func failed(t *testing.T, answer update, account, description string) {
	t.Helper()
	if e := answer.Error; e == nil || e.Account != account || e.Code != 500 || e.Description != description {
		t.Errorf("answer %+v %+v, want %q", answer.Data, answer.Error, description)
	}
}

const updateClaims = "$SYS.REQ.CLAIMS.UPDATE"

func updateOf(a *realm.Account) string { return "$SYS.REQ.ACCOUNT." + a.Public + ".CLAIMS.UPDATE" }

// push has the server take over an account as it is now.
func push(t *testing.T, s *server.Server, r *realm.Realm, a *realm.Account) {
	t.Helper()
	updated(t, request(t, administrator(t, s, r), updateOf(a), a.JWT()), a.Public, "jwt updated")
}

// memory starts a server with accounts in memory.
func memory(t *testing.T, r *realm.Realm, accounts ...*realm.Account) *server.Server {
	t.Helper()
	return start(t, r.Memory(accounts...))
}

func TestLiveConnections(t *testing.T) {
	t.Parallel()
	for _, line := range []struct {
		name string
		test func(*testing.T)
	}{
		{"spec 03 #47 disallow_bearer rejects and disconnects", func(t *testing.T) {
			r := realm.New(t)
			a := r.Account("A")
			s := memory(t, r, a)
			live, signed := enter(t, s, a.User(bearer)), enter(t, s, a.User())
			a.Claims.Limits.DisallowBearer = true
			push(t, s, r, a)
			live.ExpectFatal(notAuthorized)
			signed.Sync()
			shutOut(t, s, a.User(bearer))
		}},
		{"spec 03 #54 revocation disconnects a user", func(t *testing.T) {
			r := realm.New(t)
			a := r.Account("A")
			s := memory(t, r, a)
			u := a.User()
			live, other := enter(t, s, u), enter(t, s, a.User())
			a.Claims.Revoke(u.Public)
			push(t, s, r, a)
			live.ExpectFatal("User Authentication Revoked")
			other.Sync()
			shutOut(t, s, u)
			a.Claims.ClearRevocation(u.Public)
			a.Claims.RevokeAt(u.Public, time.Now().Add(-time.Hour))
			push(t, s, r, a)
			enter(t, s, u) // issued after that time
		}},
		{"spec 03 #55 wildcard revocation covers all users", func(t *testing.T) {
			r := realm.New(t)
			a := r.Account("A")
			s := memory(t, r, a)
			u := a.User()
			live := enter(t, s, u)
			a.Claims.Revoke(jwt.All)
			push(t, s, r, a)
			live.ExpectFatal("User Authentication Revoked")
			shutOut(t, s, u)
		}},
		{"spec 03 #56 account expiry disconnects its clients", func(t *testing.T) {
			r := realm.New(t)
			a := r.Account("A")
			clock := virtual.NewClock()
			a.Claims.Expires = clock.Now().Add(lifetime).Unix()
			s := startAt(t, clock, r.Memory(a))
			u := a.User()
			live := enter(t, s, u)
			outlive(clock, live)
			live.ExpectFatal("Account Authentication Expired")
			shutOut(t, s, u)
			a.Claims.Expires = 0
			push(t, s, r, a)
			enter(t, s, u)
		}},
		{"spec 03 #130 changed scoped key disconnects its users", func(t *testing.T) {
			r := realm.New(t)
			a := r.Account("A")
			key, gone := realm.NewKey(t, nkeys.CreateAccount), a.SigningKey()
			scope := jwt.NewUserScope()
			scope.Key = key.Public
			a.Claims.SigningKeys.AddScopedSigner(scope)
			s := memory(t, r, a)
			u := a.UserBy(key, func(u *jwt.UserClaims) { u.SetScoped(true) })
			scoped, removed, plain := enter(t, s, u), enter(t, s, a.UserBy(gone)), enter(t, s, a.User())
			scope.Template.Pub.Allow.Add("a")
			a.Claims.SigningKeys.Remove(gone.Public)
			push(t, s, r, a)
			scoped.ExpectClosed()
			removed.ExpectClosed()
			plain.Sync()
			denied(enter(t, s, u), "b")
		}},
		{"a permission that is taken away", func(t *testing.T) {
			r := realm.New(t)
			a := r.Account("A")
			s := memory(t, r, a)
			defaults, own := enter(t, s, a.User()), enter(t, s, a.User(func(u *jwt.UserClaims) { u.Pub.Allow.Add(">"); u.Sub.Allow.Add(">") }))
			for _, c := range []*wire.Conn{defaults, own} {
				c.Send("SUB a 1\r\nSUB b 2\r\n")
				allowed(c, "c")
			}
			a.Claims.DefaultPermissions.Sub.Deny.Add("a")
			a.Claims.DefaultPermissions.Pub.Allow.Add("b")
			push(t, s, r, a)
			defaults.Expect(wire.Err(`Permissions Violation for Subscription to "a" (sid "1")`))
			denied(defaults, "c")
			allowed(own, "c")
		}},
		{"limits that are lowered", func(t *testing.T) {
			r := realm.New(t)
			a, other := r.Account("A"), r.Account("B")
			s := memory(t, r, a, other)
			conns := []*wire.Conn{enter(t, s, a.User()), enter(t, s, a.User()), enter(t, s, a.User())}
			untouched := enter(t, s, other.User())
			a.Claims.Limits.Conn = 1
			a.Claims.Limits.Payload = 5
			push(t, s, r, a)
			for _, c := range conns[1:] {
				c.ExpectFatal("maximum account active connections exceeded")
			}
			conns[0].Send(wire.Pub("a", "123456"))
			conns[0].ExpectFatal("Maximum Payload Violation")
			untouched.Send(wire.Pub("a", "123456"))
			untouched.Sync()
			a.Claims.Limits.Subs = 1
			holder := enter(t, s, a.User())
			holder.Send("SUB a 1\r\nSUB b 2\r\n")
			holder.Sync()
			push(t, s, r, a)
			holder.ExpectFatal("maximum subscriptions exceeded")
		}},
		{"mappings that come and go", func(t *testing.T) {
			r := realm.New(t)
			a := r.Account("A")
			s := memory(t, r, a)
			c := enter(t, s, a.User())
			c.Send("SUB > 1\r\n", wire.Pub("a", "1"))
			c.Expect(wire.Msg("a", "1", "1"))
			a.Claims.AddMapping("a", jwt.WeightedMapping{Subject: "b", Weight: 100})
			push(t, s, r, a)
			c.Send(wire.Pub("a", "2"))
			c.Expect(wire.Msg("b", "1", "2"))
			delete(a.Claims.Mappings, "a")
			push(t, s, r, a)
			c.Send(wire.Pub("a", "3"))
			c.Expect(wire.Msg("a", "1", "3"))
		}},
	} {
		t.Run(line.name, func(t *testing.T) {
			t.Parallel()
			line.test(t)
		})
	}
}

// A JWT with a mapping that is wrong is taken: its other mappings count, and none of those before is removed.
func TestPushOfWrongMapping(t *testing.T) {
	t.Parallel()
	r := realm.New(t)
	a := r.Account("A")
	a.Claims.Mappings = jwt.Mapping{"dropped": {{Subject: "old"}}, "changed": {{Subject: "old"}}, "wrong.*": {{Subject: "old.$1"}}}
	s := memory(t, r, a)
	c := enter(t, s, a.User())
	a.Claims.Mappings = jwt.Mapping{"added": {{Subject: "new"}}, "changed": {{Subject: "new"}}, "wrong.*": {{Subject: "new.$2"}}}
	push(t, s, r, a)
	c.Send("SUB > 1\r\n")
	for from, to := range map[string]string{"dropped": "old", "wrong.x": "old.x", "changed": "new", "added": "new"} {
		c.Send(wire.Pub(from, "x"))
		c.Expect(wire.Msg(to, "1", "x"))
	}
}

func TestMemoryResolver(t *testing.T) {
	t.Parallel()
	t.Run("spec 03 #117 memory resolver updates only loaded accounts", func(t *testing.T) {
		r := realm.New(t)
		a, idle, unknown := r.Account("A"), r.Account("idle"), r.Account("unknown")
		s := memory(t, r, a, idle)
		enter(t, s, a.User())
		nc := administrator(t, s, r)
		updated(t, request(t, nc, updateOf(a), a.JWT()), a.Public, "jwt updated")
		updated(t, request(t, nc, updateOf(idle), idle.JWT()), idle.Public, "jwt update skipped")
		updated(t, request(t, nc, updateOf(unknown), unknown.JWT()), unknown.Public, "jwt update skipped")
		failed(t, request(t, nc, updateOf(a), ""), a.Public, "jwt update error - request body is empty")
		stranger := realm.Encode(t, a.Claims, realm.NewKey(t, nkeys.CreateOperator))
		if e := request(t, nc, updateOf(a), stranger).Error; e == nil || !strings.HasPrefix(e.Description, "jwt update resulted in error - account validation failed") {
			t.Errorf("an untrusted issuer: %+v", e)
		}
	})
}

func TestOversizedDocuments(t *testing.T) {
	t.Parallel()
	r := realm.New(t)
	a := r.Account("A")
	s := memory(t, r, a)
	live := enter(t, s, a.User())
	nc := administrator(t, s, r)
	for _, wrong := range []string{strings.Repeat("eyJ", 300_000), a.JWT()[:100], "..", fmt.Sprintf("%s.%s", a.JWT(), "x")} {
		if answer := request(t, nc, updateOf(a), wrong); answer.Error == nil || answer.Error.Code != 500 {
			t.Errorf("%.20s...: %+v", wrong, answer.Data)
		}
	}
	live.Sync()
}
