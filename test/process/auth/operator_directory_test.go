//go:build integration

package auth

import (
	"crypto/sha256"
	"encoding/json"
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

	"github.com/trellismq/trellis/core/clock/clocktest"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/virtual"
)

// full is the resolver of most tests: it compares with others ten times a second.
func full(options string) string {
	return "{ type: full, dir: jwts, interval: 100ms, " + options + " }"
}

func lookupOf(a *realm.Account) string { return "$SYS.REQ.ACCOUNT." + a.Public + ".CLAIMS.LOOKUP" }

// stored is the path of an account's file in the resolver's directory.
func stored(s *server.Server, a *realm.Account) string {
	return filepath.Join(s.Path("jwts"), a.Public+".jwt")
}

// expectRemoval preloads an account into a directory resolver, and expects its file to last for one lifetime.
func expectRemoval(t *testing.T, clock *clocktest.Manual, r *realm.Realm, a *realm.Account, resolver string) {
	t.Helper()
	dir := t.TempDir()
	startAt(t, clock, r.Config(fmt.Sprintf("{ %s, dir: %q }", resolver, dir), r.System, a))
	file := filepath.Join(dir, a.Public+".jwt")
	clock.Elapse(lifetime - tick)
	if _, err := os.Stat(file); err != nil {
		t.Fatal(err)
	}
	await(t, "the file to disappear", func() bool {
		clock.Elapse(time.Second) // the resolver scans periodically, on a goroutine of its own
		_, err := os.Stat(file)
		return os.IsNotExist(err)
	})
}

// pack asks for all documents, as nsc pull does, and returns the lines.
func pack(t *testing.T, nc *nats.Conn, hash []byte) []string {
	t.Helper()
	inbox := nats.NewInbox()
	sub := natsgo.Subscribe(t, nc, inbox)
	if err := nc.PublishRequest("$SYS.REQ.CLAIMS.PACK", inbox, hash); err != nil {
		t.Fatal(err)
	}
	var lines []string
	for {
		m, err := sub.NextMsg(natsgo.Patience)
		if err != nil {
			t.Fatal(err)
		}
		if len(m.Data) == 0 {
			slices.Sort(lines)
			return lines
		}
		lines = append(lines, string(m.Data))
	}
}

// hashOf is the hash of a set of documents.
func hashOf(documents ...string) []byte {
	all := make([]byte, sha256.Size)
	for _, d := range documents {
		for i, b := range sha256.Sum256([]byte(d)) {
			all[i] ^= b
		}
	}
	return all
}

// listed are the accounts that the server says it has.
func listed(t *testing.T, nc *nats.Conn) []string {
	t.Helper()
	m, err := nc.Request("$SYS.REQ.CLAIMS.LIST", nil, natsgo.Patience)
	if err != nil {
		t.Fatal(err)
	}
	var answer struct {
		Server struct{ Name, ID string }
		Data   []string
	}
	if err := json.Unmarshal(m.Data, &answer); err != nil || answer.Server.ID == "" {
		t.Fatalf("%v in %s", err, m.Data)
	}
	slices.Sort(answer.Data)
	return answer.Data
}

// deletion is a request to delete accounts, signed by a key.
func deletion(t *testing.T, by realm.Key, accounts ...string) string {
	t.Helper()
	claims := jwt.NewGenericClaims(by.Public)
	claims.Data["accounts"] = accounts
	return realm.Encode(t, claims, by)
}

func TestFullResolver(t *testing.T) {
	t.Parallel()
	for _, line := range []struct {
		name string
		test func(*testing.T)
	}{
		{"spec 03 #118 nsc pushes to and pulls from a full resolver", administers},
		{"spec 04 #103 claims services answer as nsc expects", administers},
		{"spec 03 #119 LIST and LOOKUP return stored accounts", func(t *testing.T) {
			r := realm.New(t)
			a, absent := r.Account("A"), r.Account("absent")
			s := startProgram(t, r.Config(full(""), r.System, a))
			nc := administrator(t, s, r)
			want := []string{r.System.Public, a.Public}
			slices.Sort(want)
			if got := listed(t, nc); !slices.Equal(got, want) {
				t.Errorf("listed %v, want %v", got, want)
			}
			for account, want := range map[*realm.Account]string{a: a.JWT(), absent: ""} {
				m, err := nc.Request(lookupOf(account), nil, natsgo.Patience)
				if err != nil || string(m.Data) != want {
					t.Errorf("%v, %s, want %q", err, m.Data, want)
				}
			}
		}},
		{"spec 03 #120 PACK streams JWTs unless hashes match", func(t *testing.T) {
			r := realm.New(t)
			a := r.Account("A")
			s := startProgram(t, r.Config(full(""), r.System, a))
			nc := administrator(t, s, r)
			both := hashOf(a.JWT(), r.System.JWT())
			if got := pack(t, nc, both); len(got) != 0 {
				t.Errorf("for the same hash: %q", got)
			}
			if got := pack(t, nc, hashOf(a.JWT())); len(got) != 2 {
				t.Errorf("for another hash: %q", got)
			}
		}},
		{"spec 03 #121 UPDATE rejects garbage", func(t *testing.T) {
			r := realm.New(t)
			s := startProgram(t, r.Config(full(""), r.System))
			nc := administrator(t, s, r)
			failed(t, request(t, nc, updateClaims, "garbage"), "n/a", "jwt update resulted in error - expected 3 chunks")
			failed(t, request(t, nc, updateClaims, ""), "n/a", "jwt update resulted in error - expected 3 chunks")
		}},
		{"spec 03 #122 UPDATE rejects a foreign subject", func(t *testing.T) {
			r := realm.New(t)
			a, b := r.Account("A"), r.Account("B")
			s := startProgram(t, r.Config(full(""), r.System))
			nc := administrator(t, s, r)
			failed(t, request(t, nc, updateOf(a), b.JWT()), a.Public, "jwt update resulted in error - subject does not match jwt content")
			if _, err := os.Stat(stored(s, b)); err == nil {
				t.Error("it is stored all the same")
			}
		}},
		{"spec 03 #123 legacy UPDATE subject works", func(t *testing.T) {
			r := realm.New(t)
			a := r.Account("A")
			s := startProgram(t, r.Config(full(""), r.System))
			nc := administrator(t, s, r)
			updated(t, request(t, nc, "$SYS.ACCOUNT."+a.Public+".CLAIMS.UPDATE", a.JWT()), a.Public, "jwt updated")
			live := enter(t, s, a.User())
			a.Claims.Revoke(jwt.All)
			natsgo.Publish(t, nc, "$SYS.ACCOUNT."+a.Public+".CLAIMS.UPDATE", a.JWT()) // nobody waits for an answer
			live.ExpectFatal("User Authentication Revoked")
		}},
		{"spec 03 #124 DELETE needs permission and an operator JWT", deletes},
		{"spec 03 #127 newest JWT wins a merge", newestWins},
		{"spec 03 #128 expired JWT files are removed", func(t *testing.T) {
			r := realm.New(t)
			a := r.Account("A")
			clock := virtual.NewClock()
			a.Claims.Expires = clock.Now().Add(lifetime).Unix()
			expectRemoval(t, clock, r, a, "type: full, interval: 1s")
		}},
		{"spec 03 #129 system user can push without a stored account", func(t *testing.T) {
			r := realm.New(t)
			s := startProgram(t, r.Config(full("")))
			nc := administrator(t, s, r)
			a := r.Account("A")
			updated(t, request(t, nc, updateClaims, r.System.JWT()), r.System.Public, "jwt updated")
			updated(t, request(t, nc, updateClaims, a.JWT()), a.Public, "jwt updated")
			enter(t, s, a.User())
			administrator(t, s, r)
			shutOut(t, s, realm.New(t).System.User())
		}},
		{"what is pushed outlives the process", func(t *testing.T) {
			r := realm.New(t)
			a := r.Account("A")
			dir := t.TempDir()
			run := func() *server.Server {
				return server.Start(t, server.Options{Config: r.Config(full(""), r.System), Dir: dir})
			}
			s := run()
			updated(t, request(t, administrator(t, s, r), updateClaims, a.JWT()), a.Public, "jwt updated")
			info, err := os.Stat(stored(s, a))
			if err != nil || info.Mode().Perm() != 0o600 {
				t.Errorf("%v, %v", info.Mode(), err)
			}
			if dir, err := os.Stat(s.Path("jwts")); err != nil || dir.Mode().Perm() != 0o700 {
				t.Errorf("%v, %v", dir.Mode(), err)
			}
			s.Kill()
			s = run()
			enter(t, s, a.User())
		}},
		{"a directory with trash in it", func(t *testing.T) {
			r := realm.New(t)
			a, b, c := r.Account("A"), r.Account("B"), r.Account("C")
			dir := t.TempDir()
			if err := os.Mkdir(filepath.Join(dir, "jwts"), 0o700); err != nil {
				t.Fatal(err)
			}
			for name, content := range map[string]string{
				a.Public + ".jwt": a.JWT() + "\n", b.Public + ".jwt": a.JWT(), "README": "x", "trash.jwt": "x",
				realm.NewKey(t, nkeys.CreateAccount).Public + ".jwt": "eyJ.x.y",
			} {
				if err := os.WriteFile(filepath.Join(dir, "jwts", name), []byte(content), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			s := server.Start(t, server.Options{Config: r.Config(full("limit: 2"), r.System), Dir: dir})
			enter(t, s, a.User())
			shutOut(t, s, b.User())
			nc := administrator(t, s, r)
			failed(t, request(t, nc, updateClaims, c.JWT()), c.Public, "jwt update resulted in error - jwt store is full")
		}},
	} {
		t.Run(line.name, func(t *testing.T) {
			t.Parallel()
			line.test(t)
		})
	}
}

// administers does what nsc push -A, pull -A, push --diff, --prune and -R do: updates, a
// pack, a list, a deletion and a list again.
func administers(t *testing.T) {
	r := realm.New(t)
	a, b := r.Account("A"), r.Account("B")
	s := startProgram(t, r.Config(full("allow_delete: true"), r.System))
	nc := administrator(t, s, r)
	for _, account := range []*realm.Account{a, b} {
		updated(t, request(t, nc, updateClaims, account.JWT()), account.Public, "jwt updated")
	}
	kept := []string{a.Public + "|" + a.JWT(), b.Public + "|" + b.JWT(), r.System.Public + "|" + r.System.JWT()}
	slices.Sort(kept)
	if got := pack(t, nc, nil); !slices.Equal(got, kept) {
		t.Errorf("pulled %q, want %q", got, kept)
	}
	enter(t, s, a.User())
	deleted := request(t, nc, "$SYS.REQ.CLAIMS.DELETE", deletion(t, r.Key, b.Public))
	if deleted.Data == nil || deleted.Data.Message != "deleted 1 accounts" {
		t.Errorf("%+v %+v", deleted.Data, deleted.Error)
	}
	if got := listed(t, nc); slices.Contains(got, b.Public) || !slices.Contains(got, a.Public) {
		t.Errorf("listed %v", got)
	}
}

func deletes(t *testing.T) {
	r := realm.New(t)
	a, b, c := r.Account("A"), r.Account("B"), r.Account("C")
	const subject = "$SYS.REQ.CLAIMS.DELETE"
	refusal := func(nc *nats.Conn, body, by, why string) {
		t.Helper()
		failed(t, request(t, nc, subject, body), "", fmt.Sprintf("delete accounts request by %s failed - %s", by, why))
	}
	s := startProgram(t, r.Config(full(""), r.System, a))
	refusal(administrator(t, s, r), deletion(t, r.Key, a.Public), r.Public, "delete must be enabled in server config")

	s = startProgram(t, r.Config(full("allow_delete: true"), r.System, a, b, c))
	nc := administrator(t, s, r)
	other := realm.NewKey(t, nkeys.CreateOperator)
	refusal(nc, deletion(t, other, a.Public), other.Public, "not trusted")
	refusal(nc, deletion(t, r.Key, a.Public, r.System.Public), r.Public, "not allowed to delete system account")
	foreign := jwt.NewGenericClaims(a.Public)
	foreign.Data["accounts"] = []string{a.Public}
	refusal(nc, realm.Encode(t, foreign, r.Key), r.Public, "not self signed")
	refusal(nc, deletion(t, r.Key, "trash"), r.Public, "malformed request")
	live := enter(t, s, a.User())
	if got := request(t, nc, subject, deletion(t, r.Signing, a.Public, b.Public)); got.Data == nil || got.Data.Message != "deleted 2 accounts" {
		t.Errorf("%+v %+v", got.Data, got.Error)
	}
	live.ExpectFatal("Account Authentication Expired")
	shutOut(t, s, a.User())
	shutOut(t, s, b.User())
	enter(t, s, c.User())
	if _, err := os.Stat(stored(s, a) + ".deleted"); err != nil {
		t.Error(err)
	}
	refusedPush(t, nc, a, a.JWT(), "jwt was deleted, it must be re-issued")
	updated(t, request(t, nc, updateClaims, a.JWTAt(time.Now().Unix()+1)), a.Public, "jwt updated")
	enter(t, s, a.User())

	s = startProgram(t, r.Config(full("allow_delete: true, hard_delete: true"), r.System, a))
	request(t, administrator(t, s, r), subject, deletion(t, r.Key, a.Public))
	if left, _ := filepath.Glob(stored(s, a) + "*"); len(left) != 0 {
		t.Errorf("left: %v", left)
	}
}

// newestWins pretends to be another server that compares.
func newestWins(t *testing.T) {
	r := realm.New(t)
	a, b := r.Account("A"), r.Account("B")
	old, issued := a.JWT(), time.Now().Unix()
	// Claims are stamped with seconds: the newer ones have to be from another.
	await(t, "another second", func() bool { return time.Now().Unix() > issued })
	a.Claims.Tags.Add("recent")
	recent := a.JWT()
	s := startProgram(t, r.Config(full(""), r.System))
	nc := administrator(t, s, r)
	updated(t, request(t, nc, updateClaims, recent), a.Public, "jwt updated")

	sub, err := nc.QueueSubscribe("$SYS.REQ.CLAIMS.PACK", "responder", func(m *nats.Msg) {
		for _, account := range []*realm.Account{a, b} {
			document := account.JWT()
			if account == a {
				document = old
			}
			if err := m.Respond([]byte(account.Public + "|" + document)); err != nil {
				t.Error(err)
			}
		}
		if err := m.Respond(nil); err != nil {
			t.Error(err)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	await(t, "the other server's account", func() bool { return slices.Contains(listed(t, nc), b.Public) })
	m, err := nc.Request(lookupOf(a), nil, natsgo.Patience)
	if err != nil || string(m.Data) != recent {
		t.Errorf("after comparing: %v, %s", err, m.Data)
	}
	if err := sub.Unsubscribe(); err != nil {
		t.Fatal(err)
	}
	refusedPush(t, nc, a, old, "jwt is older than the stored jwt")
	if m, err = nc.Request(lookupOf(a), nil, natsgo.Patience); err != nil || string(m.Data) != recent {
		t.Errorf("after a push: %v, %s", err, m.Data)
	}
}

func TestCacheResolver(t *testing.T) {
	t.Parallel()
	cache := func(options string) string { return "{ type: cache, dir: jwts, " + options + " }" }
	for _, line := range []struct {
		name string
		test func(*testing.T)
	}{
		{"spec 03 #126 cache resolver fetches missing accounts", func(t *testing.T) {
			r := realm.New(t)
			a, idle := r.Account("A"), r.Account("idle")
			s := startProgram(t, r.Config(cache("timeout: 1s"), r.System))
			nc := administrator(t, s, r)
			shutOut(t, s, a.User()) // nobody has it
			// Another server.
			sub, err := nc.Subscribe("$SYS.REQ.ACCOUNT.*.CLAIMS.LOOKUP", func(m *nats.Msg) {
				document := ""
				if strings.Contains(m.Subject, a.Public) {
					document = a.JWT()
				}
				if err := m.Respond([]byte(document)); err != nil {
					t.Error(err)
				}
			})
			if err != nil {
				t.Fatal(err)
			}
			natsgo.Flush(t, nc)
			enter(t, s, a.User())
			if _, err := os.Stat(stored(s, a)); err != nil {
				t.Error(err)
			}
			shutOut(t, s, idle.User())
			if err := sub.Unsubscribe(); err != nil {
				t.Fatal(err)
			}
			enter(t, s, a.User())
			updated(t, request(t, nc, updateClaims, idle.JWT()), idle.Public, "jwt update cache skipped")
			a.Claims.Limits.Conn = 1
			updated(t, request(t, nc, updateClaims, a.JWT()), a.Public, "jwt updated cache")
		}},
		{"a cache forgets what nobody uses", func(t *testing.T) {
			r := realm.New(t)
			a := r.Account("A")
			expectRemoval(t, virtual.NewClock(), r, a, "type: cache, ttl: "+lifetime.String())
		}},
	} {
		t.Run(line.name, func(t *testing.T) {
			t.Parallel()
			line.test(t)
		})
	}
}

func TestPreloadLeavesWhatWasPushed(t *testing.T) {
	t.Parallel()
	r := realm.New(t)
	a := r.Account("A")
	u := a.User()
	config := r.Config(fmt.Sprintf("{ type: full, dir: %q }", t.TempDir()), r.System, a)
	s := startProgram(t, config)
	await(t, "another second", func() bool { return time.Now().Unix() > a.Claims.IssuedAt })
	a.Claims.Revoke(u.Public)
	push(t, s, r, a)
	s.Stop()
	shutOut(t, startProgram(t, config), u)
}

func TestDeletionCountsFailures(t *testing.T) {
	t.Parallel()
	r := realm.New(t)
	stuck, b := r.Account("stuck"), r.Account("B")
	s := startProgram(t, r.Config(full("allow_delete: true"), r.System, stuck, b))
	if err := os.Mkdir(stored(s, stuck)+".deleted", 0o700); err != nil {
		t.Fatal(err)
	}
	order := deletion(t, r.Key, stuck.Public, r.Account("absent").Public, b.Public)
	got := request(t, administrator(t, s, r), "$SYS.REQ.CLAIMS.DELETE", order)
	if got.Error == nil || !strings.HasPrefix(got.Error.Description, "deleted 2 accounts, failed for 1") {
		t.Errorf("%+v %+v", got.Data, got.Error)
	}
}
