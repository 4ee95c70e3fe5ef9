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
