//go:build integration

package auth

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/server"
)

func refusedPush(t *testing.T, nc *nats.Conn, a *realm.Account, text, why string) {
	t.Helper()
	got := request(t, nc, updateOf(a), text)
	if got.Error == nil || got.Error.Account != a.Public || !strings.Contains(got.Error.Description, why) {
		t.Errorf("got %+v %+v, want %q", got.Data, got.Error, why)
	}
}

func TestPreloadedJWTDoesNotReturn(t *testing.T) {
	t.Parallel()
	for name, resolver := range map[string]string{
		"expired": full(""), "untrusted": full(""), "deleted": full("allow_delete: true, hard_delete: true"),
		"evicted": "{ type: cache, dir: jwts, ttl: 1s }",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := realm.New(t)
			a := r.Account("A")
			u, old := a.User(), a.JWT()
			options := server.Options{Config: r.Config(resolver, r.System, a), Dir: t.TempDir()}
			s := server.Start(t, options)
			nc, later := administrator(t, s, r), time.Now().Unix()+1
			enter(t, s, u)
			a.Claims.Revoke(u.Public)
			request(t, nc, updateClaims, a.JWTAt(later))
			switch name {
			case "expired":
				a.Claims.Expires = later
				request(t, nc, updateClaims, a.JWTAt(later))
				await(t, "the expiry", func() bool { return !slices.Contains(listed(t, nc), a.Public) })
			case "untrusted":
				stranger := realm.NewKey(t, nkeys.CreateOperator)
				refusedPush(t, nc, a, realm.EncodeAt(t, a.Claims, stranger, later+1), "not trusted")
			case "deleted":
				request(t, nc, "$SYS.REQ.CLAIMS.DELETE", r.DeletionAt(later, a.Public))
				if lines := pack(t, nc, nil); len(lines) != 1 {
					t.Errorf("nsc would pull %q", lines)
				}
			case "evicted":
				await(t, "the end of the TTL", func() bool { return time.Now().Unix() > later+1 })
				listed(t, nc) // evicts
			}
			s.Kill()
			s = server.Start(t, options)
			refusedPush(t, administrator(t, s, r), a, old, "must be re-issued")
			shutOut(t, s, u)
		})
	}
}

func TestDeletionsInADirectoryHold(t *testing.T) {
	t.Parallel()
	r := realm.New(t)
	earlier, ofNATS, unfinished, pushedAgain := r.Account("A"), r.Account("B"), r.Account("C"), r.Account("D")
	dir, later := t.TempDir(), time.Now().Add(time.Hour).Unix()
	for name, text := range map[string]string{
		earlier.Public + ".jwt.deleted": earlier.JWT(), ofNATS.Public + ".jwt.deleted": r.DeletionAt(later, ofNATS.Public),
		unfinished.Public + ".jwt": unfinished.JWT(), "1.deletion": r.DeletionAt(later, unfinished.Public),
		pushedAgain.Public + ".jwt": pushedAgain.JWT(), pushedAgain.Public + ".jwt.deleted": pushedAgain.JWT(),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	config := r.Config(fmt.Sprintf("{ type: full, dir: %q }", dir), r.System)
	s := startProgram(t, config)
	for _, a := range []*realm.Account{earlier, ofNATS, unfinished} {
		refusedPush(t, administrator(t, s, r), a, a.JWT(), "jwt was deleted")
		shutOut(t, s, a.User())
	}
	enter(t, s, pushedAgain.User())
	s.Stop()
	write(t, dir, "1.deletion", "damaged")
	aborts(t, config, "1.deletion of the account resolver")
}

func TestReloadKeepsTheNewerJWTOfAnUnusedAccount(t *testing.T) {
	t.Parallel()
	r := realm.New(t)
	a := r.Account("A")
	u := a.User()
	config := func(issued int64) string {
		return strings.Replace(r.Config("MEMORY", r.System, a), a.JWT(), a.JWTAt(issued), 1)
	}
	older := config(1)
	a.Claims.Revoke(u.Public)
	for _, configs := range [][]string{{config(2), older}, {older, config(2), older, older}} {
		s := startProgram(t, configs[0])
		for _, next := range configs[1:] {
			expectReload(t, s, next, "Reloaded server configuration")
		}
		shutOut(t, s, u)
		enter(t, s, a.User())
	}
}

func TestReloadRefusesAnOlderOperator(t *testing.T) {
	t.Parallel()
	var claims *jwt.OperatorClaims
	r := realm.New(t, func(o *jwt.OperatorClaims) { claims = o })
	dir := t.TempDir()
	write(t, dir, "operator.jwt", r.JWT)
	r.JWT = filepath.Join(dir, "operator.jwt")
	config := r.Config("MEMORY", r.System)
	s := startProgram(t, config)
	expectReload(t, s, config, "Reloaded server configuration")
	write(t, dir, "operator.jwt", realm.EncodeAt(t, claims, r.Key, 1))
	expectReload(t, s, config, "is older than the active one")

	former := realm.NewKey(t, nkeys.CreateOperator) // whose identity "nsc reissue operator" has replaced
	write(t, dir, "operator.jwt", realm.EncodeAt(t, jwt.NewOperatorClaims(former.Public), former, 1))
	expectReload(t, s, config, "operator "+former.Public+" is older than the active one")
	enter(t, s, r.System.User())
}

func TestFutureDatedJWTBlocksNoRevocationOrDeletion(t *testing.T) {
	t.Parallel()
	r := realm.New(t)
	a := r.Account("A")
	options := server.Options{Config: r.Config(full("allow_delete: true"), r.System), Dir: t.TempDir()}
	s := server.Start(t, options)
	nc, u, now := administrator(t, s, r), a.User(), time.Now().Unix()
	const day = 24 * 60 * 60
	request(t, nc, updateClaims, a.JWTAt(now+day))
	enter(t, s, u)
	refusedPush(t, nc, a, a.JWTAt(now-day), "older")
	refusedPush(t, nc, a, a.JWTAt(now+day-1), "older")
	a.Claims.Revoke(u.Public)
	request(t, nc, updateClaims, a.JWTAt(now))
	shutOut(t, s, u)

	updated(t, request(t, nc, updateClaims, a.JWTAt(now+day)), a.Public, "jwt updated")
	request(t, nc, "$SYS.REQ.CLAIMS.DELETE", r.DeletionAt(now, a.Public))
	shutOut(t, s, a.User())
	s.Stop()
	s = server.Start(t, options)
	shutOut(t, s, a.User())
	request(t, administrator(t, s, r), updateClaims, a.JWTAt(now+1))
	enter(t, s, a.User())
}

func TestEmptyLookupResponseIsNoError(t *testing.T) {
	t.Parallel()
	r := realm.New(t)
	s := startProgram(t, r.Config(full(""), r.System))
	nc := administrator(t, s, r)
	_, err := nc.Subscribe("$SYS.REQ.ACCOUNT.*.CLAIMS.LOOKUP", func(m *nats.Msg) { _ = m.Respond(nil) })
	if err != nil {
		t.Fatal(err)
	}
	listed(t, nc) // the subscription has arrived
	shutOut(t, s, r.Account("A").User())
	s.Stop()
	if log := s.Stderr(); strings.Contains(log, "Error fetching") {
		t.Error(log)
	}
}
