package rowstore_test

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/claim"
	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowstore"
)

// verdict names the result of a claim.
func verdict(err error) string {
	switch {
	case err == nil:
		return "taken"
	case !errors.Is(err, claim.ErrOwned):
		return err.Error()
	case errors.Is(err, claim.ErrServing):
		return "serving"
	case errors.Is(err, claim.ErrLeaving):
		return "leaving"
	case errors.Is(err, claim.ErrTemporary):
		return "temporary"
	}
	return "owned"
}

// editHolder changes the holder in the store's row.
func (n *network) editHolder(pattern, replacement string) {
	holder := regexp.MustCompile(pattern).ReplaceAllString(n.db.value("SELECT holder FROM store"), replacement)
	n.db.execute("UPDATE store SET holder = ?", holder)
}

// vanish closes a store as if its process had been killed, without a farewell.
func (n *network) vanish(s *store) {
	must(n.t, s.close())
	n.db.execute("DELETE FROM migrations WHERE version = 0")
}

// owners are the states in which a claimant may find the owner of a store.
var owners = map[string]func(*network){
	"none":    func(*network) {},
	"idle":    func(n *network) { n.owner() },
	"writing": func(n *network) { n.owner().keepWriting() },
	"closed":  func(n *network) { must(n.t, n.owner().close()) },
	"silent":  func(n *network) { n.vanish(n.owner()) },
	"ended": func(n *network) {
		if runtime.GOOS != "linux" {
			n.t.Skip("only Linux shows that a process has ended")
		}
		n.vanish(n.owner())
		n.editHolder(`process \d+`, "process 999999999")
	},
	"departing": func(n *network) { must(n.t, n.owner().AnnounceShutdown(n.t.Context())) },
	"departing and writing": func(n *network) {
		s := n.owner()
		must(n.t, s.AnnounceShutdown(n.t.Context()))
		s.keepWriting()
	},
	"closing meanwhile": func(n *network) {
		s := n.owner()
		time.AfterFunc(1250*time.Millisecond, func() { _ = s.close() })
	},
	"command": func(n *network) { n.open(as(claim.Command), dsn("owner@a/")) },
	"0.10":    func(n *network) { n.open(claimOf(claim.Claim{Role: claim.Server}), dsn("owner@a/")) },
	"0.10, writing": func(n *network) {
		n.open(claimOf(claim.Claim{Role: claim.Server}), dsn("owner@a/")).keepWriting()
	},
	"0.9":          func(n *network) { n.open(context.Background(), dsn("owner@a/")) },
	"0.9, writing": func(n *network) { n.open(context.Background(), dsn("owner@a/")).keepWriting() },
	"0.9, closed":  func(n *network) { must(n.t, n.open(context.Background(), dsn("owner@a/")).close()) },
	"0.9, behind a pooler": func(n *network) {
		n.open(context.Background(), dsn("owner@a/"))
		n.change = func(c *rowstore.Config) {
			c.Dialect.Presence = func(context.Context, *sql.Conn, string) rowstore.Presence { return 0 }
		}
	},
}

func claimOf(c claim.Claim) context.Context { return claim.With(context.Background(), c) }

func TestStoreIsTakenOnlyFromAnOwnerThatHasEnded(t *testing.T) {
	t.Parallel()
	type c = claim.Claim
	server, returning := c{Role: claim.Server}, c{Role: claim.Returning}
	for _, test := range []struct {
		owner, claimant string
		claim           c
		takeOver        bool
		verdict         string
		seconds         int // of waiting, rounded
	}{
		{"none", "server", server, false, "taken", 0},
		{"none", "member", c{Role: claim.Member}, false, "taken", 0},
		{"idle", "server", server, false, "serving", 1},
		{"idle", "no claim", c{}, false, "taken", 0},
		{"idle", "take_over", server, true, "taken", 0},
		{"idle", "command with take_over", c{Role: claim.Command}, true, "serving", 1},
		{"idle", "returning with take_over", returning, true, "serving", 1},
		{"idle", "successor", c{Role: claim.Candidate, Succeeds: "other\nkey of the owner"}, false, "taken", 0},
		{"idle", "successor of another", c{Role: claim.Candidate, Succeeds: "other"}, false, "serving", 1},
		{"writing", "server", server, false, "serving", 3},
		{"closed", "server", server, false, "taken", 0},
		{"closed", "returning", returning, false, "taken", 10},
		{"ended", "server", server, false, "taken", 0},
		{"ended", "returning", returning, false, "taken", 10},
		{"silent", "server", server, false, "taken", 10},
		{"silent", "restart", c{Role: claim.Server, Epoch: 1}, false, "taken", 3},
		{"silent", "standby", c{Role: claim.Standby}, false, "taken", 3},
		{"silent", "returning", c{Role: claim.Returning, Epoch: 1}, false, "taken", 10},
		{"departing", "server", server, false, "leaving", 1},
		{"departing and writing", "server", server, false, "leaving", 1},
		{"closing meanwhile", "server", server, false, "taken", 0},
		{"command", "server", server, false, "leaving", 1},
		{"0.10", "server", server, false, "owned", 1},
		{"0.10, writing", "server", server, false, "owned", 0},
		{"0.9", "server", server, false, "temporary", 3},
		{"0.9", "member", c{Role: claim.Member}, false, "taken", 0},
		{"0.9, writing", "server", server, false, "owned", 0},
		{"0.9, closed", "server", server, false, "taken", 0},
		{"0.9, closed", "returning", returning, false, "taken", 10},
		{"0.9, behind a pooler", "server", server, false, "taken", 3},
		{"0.9, behind a pooler", "returning", returning, false, "temporary", 3},
	} {
		subtest(t, test.owner+"/"+test.claimant, func(t *testing.T) {
			n := newNetwork(t)
			owners[test.owner](n)
			elapse(time.Second + time.Millisecond) // an idle owner now looks for a question every second
			settings := dsn("claimant@a/")
			if test.takeOver {
				settings += `, "take_over": true`
			}
			began := time.Now()
			s, err := n.tryOpen(claimOf(test.claim), settings)
			want(t, "verdict", verdict(err), test.verdict)
			want(t, "wait", time.Since(began).Round(time.Second), time.Duration(test.seconds)*time.Second)
			if err != nil {
				wantError(t, err, "running server, process ")
				want(t, "epoch", n.db.value("SELECT epoch FROM store"), 1)
				return
			}
			want(t, "notices", n.db.value("SELECT COUNT(*) FROM migrations WHERE version = 0"), 0)
			must(t, s.reopen()) // it does not ask itself
			want(t, "wait after reopening", time.Since(began).Round(time.Second).Seconds(), test.seconds)
		})
	}
}

func TestOwnerThatIsShuttingDownIsAskedAgain(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := newNetwork(t)
		owner := n.owner()
		must(t, owner.AnnounceShutdown(t.Context()))
		claimed := func() string {
			_, err := n.tryOpen(as(claim.Standby), dsn("claimant@a/"))
			return verdict(err)
		}
		want(t, "verdicts", []string{claimed(), claimed()}, "[leaving leaving]")
		want(t, "questions in the log", n.logged("Asking whether the owner"), 1)
		n.db.freeze(isOwner)
		want(t, "verdict after its death", claimed(), "taken")
	})
}

func TestOneUnansweredQuestionCountsForAllStoresOfAProcessForAMinute(t *testing.T) {
	bubble(t, func(t *testing.T) {
		process := rand.Text()[:13]
		wait := func(role claim.Role) time.Duration {
			n := newNetwork(t)
			n.vanish(n.owner())
			n.editHolder(`\(.{13}`, "("+process)
			began := time.Now()
			must(t, n.open(as(role), dsn("claimant@a/")).close())
			return time.Since(began)
		}
		want(t, "waits", []time.Duration{wait(claim.Server), wait(claim.Server), wait(claim.Returning)}, "[10s 0s 10s]")
		elapse(time.Minute)
		want(t, "wait after a minute", wait(claim.Server), "10s")
	})
}

func TestSignOfLifeAtTheLastMomentEndsAClaim(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct{ owner, change, verdict string }{
		"write of a silent owner":    {"silent", "UPDATE store SET batch = batch + 1", "serving"},
		"another claimant was first": {"closed", "UPDATE store SET holder = 'process 7 on other (AAAA)'", "owned"},
		"last write of a closed one": {"closed", "UPDATE store SET batch = batch + 1", "taken"},
	} {
		subtest(t, name, func(t *testing.T) {
			n := newNetwork(t)
			owners[test.owner](n)
			n.db.onStatement(func(_ context.Context, _ *session, text string) error {
				if strings.Contains(text, "SET epoch = epoch") {
					n.db.execute(test.change)
				}
				return nil
			})
			_, err := n.tryOpen(as(claim.Standby), dsn("claimant@a/"))
			want(t, "verdict", verdict(err), test.verdict)
		})
	}
}

func TestClaimEndsWithItsContextOrItsDatabase(t *testing.T) {
	t.Parallel()
	for _, owner := range []string{"silent", "0.9"} {
		subtest(t, owner, func(t *testing.T) {
			n := newNetwork(t)
			owners[owner](n)
			ctx, cancel := context.WithTimeout(as(claim.Server), 450*time.Millisecond)
			defer cancel()
			_, err := n.tryOpen(ctx, dsn("claimant@a/"))
			wantError(t, err, "deadline exceeded")
			time.AfterFunc(450*time.Millisecond, func() { n.db.down.Store(true) })
			_, err = n.tryOpen(as(claim.Server), dsn("claimant@a/"))
			wantError(t, err, "connection reset")
			want(t, "epoch", n.db.value("SELECT epoch FROM store"), 1)
		})
	}
}

func TestPausedDatabaseDoesNotCountAgainstTheOwner(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := newNetwork(t)
		n.vanish(n.owner())
		began := time.Now()
		n.db.onStatement(func(context.Context, *session, string) error {
			if since := time.Since(began); since > 0 && since < 20*time.Second {
				time.Sleep(20*time.Second - since)
			}
			return nil
		})
		n.open(as(claim.Standby), dsn("claimant@a/"))
		want(t, "wait", time.Since(began), "22s")
	})
}

func TestTakeoverEndsTheTransactionOfAFrozenOwner(t *testing.T) {
	t.Parallel()
	for name, refusal := range map[string]error{"allowed": nil, "not allowed": errors.New("permission denied")} {
		subtest(t, name, func(t *testing.T) {
			n := newNetwork(t)
			owner := n.open(as(claim.Server), dsn("owner@a/")+`, "timeout": "8s"`)
			n.db.onStatement(func(ctx context.Context, s *session, text string) error {
				if isOwner(s) && text == "COMMIT" {
					<-ctx.Done()
				}
				return ctx.Err()
			})
			written := make(chan error)
			go func() { written <- owner.append() }()
			synctest.Wait()
			if refusal != nil {
				n.change = func(c *rowstore.Config) {
					c.Dialect.Evict = func(context.Context, *sql.DB, string, string) (bool, error) {
						return false, refusal
					}
				}
			}
			began := time.Now()
			s := n.open(context.Background(), dsn("claimant@a/"))
			want(t, "wait", time.Since(began), map[bool]string{true: "1s", false: "8s"}[refusal == nil])
			want(t, "warnings", n.logged("Ended a database session")+n.logged("Cannot end the database session"), 1)
			wantError(t, <-written, "deadline exceeded")
			want(t, "records", s.read(), "[1]")
			wantError(t, owner.reopen(), storage.ErrFenced.Error())
		})
	}
}

func TestFormerOwnerWritesNothingMore(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*rowstore.Config){"pipelined": nil, "one by one": withoutPipeline} {
		for _, idle := range []bool{false, true} {
			subtest(t, fmt.Sprint(name, "/idle ", idle), func(t *testing.T) {
				n := newNetwork(t)
				n.change = change
				former := n.owner()
				next := n.open(as(claim.Server), dsn("claimant@a/")+`, "take_over": true`)
				if idle {
					elapse(5 * time.Second)
					want(t, "notices of the takeover", len(former.stops), 1)
					wantError(t, <-former.stops, storage.ErrFenced.Error())
				}
				wantError(t, former.append(), storage.ErrFenced.Error()+": process ")
				wantError(t, former.reopen(), storage.ErrFenced.Error())
				_ = former.close()
				want(t, "farewells", n.db.value("SELECT COUNT(*) FROM migrations WHERE version = 0"), 0)
				must(t, next.append())
				want(t, "records", next.read(), "[1 2]")
				want(t, "stops of the new owner", len(next.stops), 0)
			})
		}
	}
}
