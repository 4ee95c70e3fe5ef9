//go:build integration && unix

package commands

import (
	"database/sql"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"
	_ "modernc.org/sqlite"

	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
)

// These tests concern stored data that the server does not serve.

const shopAccount = "accounts { SHOP { jetstream: enabled, users: [{ user: shop, password: right }] } }\n"

// messagesIn returns how many messages a stream has.
func (s *swap) messagesIn(name string) uint64 {
	s.t.Helper()
	stream, err := s.js.Stream(s.t.Context(), name)
	s.check(err)
	return stream.CachedInfo().State.Msgs
}

// source makes the stream ALL copy from some streams.
func (s *swap) source(names ...string) {
	s.t.Helper()
	config := jetstream.StreamConfig{Name: "ALL", Subjects: []string{"all"}}
	for _, name := range names {
		config.Sources = append(config.Sources, &jetstream.StreamSource{Name: name})
	}
	_, err := s.js.CreateOrUpdateStream(s.t.Context(), config)
	s.check(err)
}

// expectCopiedOnce publishes a last message to OLD, and requires that ALL then has a number of messages.
func (s *swap) expectCopiedOnce(want uint64) {
	s.t.Helper()
	ctx := s.t.Context()
	last := fmt.Sprint("message ", want)
	_, err := s.js.Publish(ctx, "OLD", []byte(last))
	s.check(err)
	all, err := s.js.Stream(ctx, "ALL")
	s.check(err)
	poll.Until(s.t, func() error {
		m, err := all.GetLastMsgForSubject(ctx, "OLD")
		if err == nil && string(m.Data) != last {
			return fmt.Errorf("the last copy is %q", m.Data)
		}
		return err
	})
	if got := s.messagesIn("ALL"); got != want {
		s.t.Errorf("ALL has %d messages, want %d", got, want)
	}
}

func TestStreamsFromBeforeTheFirstAccountAreNamedAndMoved(t *testing.T) {
	t.Parallel()
	for _, how := range []string{"reload", "start"} {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			const config = plainJetStream + liteBlock
			s := newSwap(t, config)
			s.source("OLD")
			s.expectCopiedOnce(swapMessages + 1)
			if how == "reload" {
				s.write(t, "server.conf", config+shopAccount)
				s.runLine("config reload -c server.conf").expect(t, succeeds, "ALL, OLD")
			} else {
				s.Stop()
				s.startAs("shop", config+shopAccount)
			}
			logged := firstRemedy(t, s.WaitForAt("WRN", "ALL, OLD").Text)
			s.runLine("doctor -c server.conf").expect(t, fails, "$G", "ALL, OLD", logged)
			s.paste(t, logged).expect(t, fails, "stop it first")
			s.Stop()
			s.runLine("doctor -c server.conf").expect(t, fails, "$G", "ALL, OLD", logged)
			s.store(t, "export", "--stream", "OLD", "--out", "old").expect(t, succeeds, "4 messages, 1 consumer")

			s.paste(t, logged).expect(t, succeeds, "OLD: 4 messages, 1 consumer", "SHOP")
			s.runLine("doctor -c server.conf").expect(t, succeeds)
			s.startAs("shop", config+shopAccount)
			s.runLine("doctor -c server.conf").expect(t, succeeds)
			s.expectCopiedOnce(swapMessages + 2)
			s.check(s.js.DeleteStream(t.Context(), "ALL"))
			s.expect("OLD")
		})
	}
}

func TestReassignedSourcesGoOnWhereTheyWere(t *testing.T) {
	t.Parallel()
	s, ctx := newSwap(t, plainJetStream), t.Context()
	queue := jetstream.WorkQueuePolicy
	for _, config := range []jetstream.StreamConfig{
		{Name: "JOBS", Retention: queue},
		{Name: "ARCHIVE", Sources: []*jetstream.StreamSource{{Name: "JOBS"}}},
		{Name: "TASKS", Retention: queue},
		{Name: "MIRROR", Mirror: &jetstream.StreamSource{Name: "TASKS"}},
	} {
		_, err := s.js.CreateStream(ctx, config)
		s.check(err)
	}
	drain := func(copies uint64) {
		for upstream, reader := range map[string]string{"JOBS": "ARCHIVE", "TASKS": "MIRROR"} {
			_, err := s.js.Publish(ctx, upstream, nil)
			s.check(err)
			poll.Until(t, func() error {
				if left, copied := s.messagesIn(upstream), s.messagesIn(reader); left != 0 || copied != copies {
					return fmt.Errorf("%s has %d messages, and %s has %d", upstream, left, reader, copied)
				}
				return nil
			})
		}
	}
	drain(1)
	s.source("OLD")
	s.expectCopiedOnce(swapMessages + 1)
	all, err := s.js.Stream(ctx, "ALL")
	s.check(err)
	s.check(all.Purge(ctx))
	s.Stop()

	s.write(t, "server.conf", plainJetStream+shopAccount)
	s.store(t, "reassign", "--from", "$G", "--to", "SHOP").expect(t, succeeds, "moved 6 streams")
	s.startAs("shop", plainJetStream+shopAccount)
	drain(2)
	s.expectCopiedOnce(1)
}

func TestViewShowsTheNewAccountOfAReassignedStream(t *testing.T) {
	t.Parallel()
	s := newSwap(t, withStores(liteStore))
	s.Stop()
	s.write(t, "server.conf", withStores(liteStore)+shopAccount)
	s.store(t, "reassign", "--from", "$G", "--to", "SHOP").expect(t, succeeds)
	s.expectAccountInViews("SHOP")
}

func TestViewShowsTheAccountOfAStreamThatWasReassignedInAnotherStore(t *testing.T) {
	t.Parallel()
	s := newSwap(t, withStores("main { driver: file, dir: main }"))
	s.Stop()
	s.write(t, "server.conf", withStores("main { driver: file, dir: main }")+shopAccount)
	s.store(t, "reassign", "--from", "$G", "--to", "SHOP").expect(t, succeeds)
	s.store(t, "backup", "--store", "main", "--out", "b").expect(t, succeeds)
	s.check(os.RemoveAll(s.path("data")))
	s.write(t, "server.conf", withStores(liteStore)+shopAccount)
	s.store(t, "restore", "--from", "b").expect(t, succeeds)
	server.Start(t, server.Options{Config: withStores(liteStore) + shopAccount, Dir: s.dir}).Stop()
	s.expectAccountInViews("SHOP")
}

func (s *swap) expectAccountInViews(want string) {
	db, err := sql.Open("sqlite", s.path("lite.db"))
	s.check(err)
	defer db.Close()
	var accounts string
	s.check(db.QueryRow(`SELECT group_concat(DISTINCT account) FROM
		(SELECT account FROM messages UNION ALL SELECT account FROM log_states)`).Scan(&accounts))
	if accounts != want {
		s.t.Errorf("the views show the accounts %s", accounts)
	}
}

func TestReassignedStreamKeepsWhatNoSnapshotHas(t *testing.T) {
	t.Parallel()
	s, ctx := newSwap(t, plainJetStream), t.Context()
	_, err := s.js.Publish(ctx, "OLD", nil, jetstream.WithMsgID("once"))
	s.check(err)
	stream, err := s.js.Stream(ctx, "OLD")
	s.check(err)
	s.check(stream.DeleteMsg(ctx, swapMessages+1))
	s.Stop()
	s.write(t, "server.conf", plainJetStream+shopAccount)
	s.store(t, "reassign", "--from", "$G", "--to", "SHOP").expect(t, succeeds)
	s.startAs("shop", plainJetStream+shopAccount)
	ack, err := s.js.Publish(ctx, "OLD", nil, jetstream.WithMsgID("once"))
	if s.check(err); !ack.Duplicate {
		t.Error("the ID of a removed message is forgotten")
	}

	s.store(t, "backup", "--out", "b").expect(t, succeeds)
	s.check(s.js.DeleteStream(ctx, "OLD"))
	s.store(t, "restore", "--from", "b", "--account", "SHOP", "--stream", "OLD").expect(t, succeeds)
	s.expect("OLD")
}

func TestReassignRefusesToLeaveAMaskBehind(t *testing.T) {
	t.Parallel()
	const configured = `transforms: [{ name: hide, driver: identity, on: deliver, subjects: OLD, accounts: "$G" }]`
	s := newSwap(t, plainJetStream+"deployments {}")
	for _, selection := range []string{"mask --accounts $G", "everywhere"} {
		s.runLine("plugin deploy -c server.conf --driver identity --on deliver --subjects OLD "+selection).
			expect(t, succeeds)
	}
	s.Stop()
	s.write(t, "server.conf", plainJetStream+shopAccount+"deployments {}\n"+configured)
	s.store(t, "reassign", "--from", "$G", "--to", "SHOP").expect(t, fails, ": hide, mask.")
	s.store(t, "reassign", "--from", "$G", "--to", "SHOP", "--ignore-transforms").expect(t, succeeds, "moved 1 stream")
}

func TestReassignWorksWithFlagsLimitsAndEmptyNamesakes(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		config string
		args   []string
	}{
		"flags":       {"", []string{"-js", "-sd", "data"}},
		"store_dir":   {"store_dir: data\n", []string{"-js"}},
		"nearly full": {"jetstream { store_dir: data, max_file: 1MB }\n", nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			start := func(s *swap) {
				options := server.Options{Config: test.config + shopAccount, Dir: s.dir, Args: test.args}
				s.Server = server.Start(t, options)
				s.loginAs("shop")
			}
			s := newSwap(t, test.config+"max_pending: 64MB\n", test.args...)
			_, err := s.js.Publish(t.Context(), "OLD", make([]byte, 600<<10))
			s.check(err)
			s.Stop()
			start(s)
			move := firstRemedy(t, s.WaitForAt("WRN", "store reassign").Text)
			_, err = s.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "OLD"})
			s.check(err)
			s.Stop()
			s.paste(t, move).expect(t, fails, "--replace-empty")
			s.paste(t, move+" --replace-empty").expect(t, succeeds)
			start(s)
			s.expect("OLD")
		})
	}
}

func TestRemedyGivesNoTenantTheStreamsOfAnother(t *testing.T) {
	t.Parallel()
	s := &swap{storehouse: storehouse{t.TempDir()}, t: t}
	s.startAs("shop", plainJetStream+twoAccounts)
	s.create("ORDERS")
	s.create("CARTS")
	s.loginAs("bank")
	s.create("ORDERS")
	withoutShop := plainJetStream + strings.Replace(twoAccounts, "jetstream: enabled, ", "", 1)
	s.Reload(withoutShop)
	s.WaitForAt("WRN", "CARTS, ORDERS")
	advice := s.runLine("doctor -c server.conf").expect(t, fails, "SHOP", "CARTS, ORDERS")
	s.Stop()
	move := firstRemedy(t, advice.stdout)
	s.paste(t, move).expect(t, fails, "ACCOUNT")
	s.paste(t, strings.Replace(move, "ACCOUNT", "BANK", 1)).expect(t, fails, "ORDERS", "nothing was moved")
	s.paste(t, strings.Replace(move, "ACCOUNT", "BANK --stream CARTS", 1)).expect(t, succeeds, "CARTS", "ORDERS")
	s.startAs("bank", plainJetStream+twoAccounts)
	s.expect("ORDERS", "CARTS")
	s.loginAs("shop")
	s.expect("ORDERS")
}

// linkedRelease is a folder app with the link current to releases/1.
type linkedRelease struct {
	*swap
	app storehouse
}

func newLinkedRelease(t *testing.T) linkedRelease {
	app := storehouse{filepath.Join(t.TempDir(), "srv", "app")}
	must(t, os.MkdirAll(app.path("releases/1"), 0o700))
	must(t, os.Symlink("releases/1", app.path("current")))
	return linkedRelease{&swap{storehouse: storehouse{app.path("current")}, t: t}, app}
}

// options starts a server as a shell does after `cd current`.
func (r linkedRelease) options(config string) server.Options {
	return server.Options{Config: config, Dir: r.dir, Env: []string{"PWD=" + r.dir}}
}

func (r linkedRelease) startInShell(config string) {
	r.Server = server.Start(r.t, r.options(config))
	r.js = jetStreamOf(r.t, r.Server)
}

var parentPaths = map[string]struct {
	config string
	files  []string // what release 0.10 has put beside the link, relative to app
}{
	"store_dir": {
		`jetstream { store_dir: "../../data" }`,
		[]string{"data/checkpoint.1", "data/checkpoint.2", "data/journal", "data/segments", "data/lock"},
	},
	"file store": {
		`jetstream { store_dir: data }, storage { main { driver: file, dir: "../../main" } }`, []string{"main"},
	},
	"tiered": {
		`jetstream { store_dir: data }, storage { main { driver: tiered, keep_local: "1h"
			local { driver: file, dir: "../../main" }, objects { driver: dir, dir: "../../objects" } } }`,
		[]string{"main", "objects"},
	},
	"SQLite": {`jetstream {}, storage { lite { driver: sqlite, file: "../../lite.db" } }`, []string{"lite.db"}},
}

func TestParentOfALinkedFolderIsTheSameForAllData(t *testing.T) {
	t.Parallel()
	for name, layout := range parentPaths {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newLinkedRelease(t)
			r.startInShell(layout.config)
			r.create("OLD")
			r.Stop()
			outside := filepath.Dir(r.app.dir)
			if names := (storehouse{outside}).entries(t); names != "app" {
				t.Fatalf("beside the application are: %s", names)
			}
			r.Server = server.Start(t, server.Options{Config: layout.config, Dir: r.app.path("releases/1")})
			r.Stop()

			for _, file := range layout.files {
				must(t, os.MkdirAll(filepath.Dir(filepath.Join(outside, file)), 0o700))
				if err := os.Rename(r.app.path(file), filepath.Join(outside, file)); !os.IsNotExist(err) {
					must(t, err)
				}
			}
			refused := server.Launch(t, r.options(layout.config))
			if refused.Wait() == succeeds {
				t.Fatalf("the server has started without its data:\n%s", refused.Stderr())
			}
			move := regexp.MustCompile(`mkdir -p .*`).FindString(refused.Stderr())
			if out, err := exec.Command("sh", "-c", move).CombinedOutput(); move == "" || err != nil {
				t.Fatalf("the remedy fails with %v: %s\n%s", err, out, refused.Stderr())
			}
			if left, _ := filepath.Glob(filepath.Join(outside, "objects")); len(left) > 0 {
				t.Errorf("the remedy leaves %s behind", left)
			}
			r.startInShell(layout.config)
			r.expect("OLD")
		})
	}
}

func TestWholeRestoreReplacesALostStreamThatWasRestoredAlone(t *testing.T) {
	t.Parallel()
	t.Run("plain", func(t *testing.T) { restoreAfterLoss(t, plainJetStream+liteBlock, "LATER") })
	sealed := strings.Replace(liteBlock, "lite.db", "lite.db, seal { key: hidden-word }", 1)
	t.Run("sealed", func(t *testing.T) { restoreAfterLoss(t, plainJetStream+sealed, "") })
}

// restoreAfterLoss restores a lost store twice. lost is how the second restore names a stream that the backup lacks.
func restoreAfterLoss(t *testing.T, config, lost string) {
	t.Parallel()
	s := newSwap(t, config)
	s.store(t, "backup", "--all", "--out", "all").expect(t, succeeds)
	s.check(s.js.DeleteStream(t.Context(), "OLD"))
	s.store(t, "restore", "--from", "all", "--stream", "OLD").expect(t, succeeds)
	s.Stop()
	must(t, os.Remove(s.path("lite.db")))
	s.store(t, "restore", "--from", "all").expect(t, succeeds, "in place of the lost stream")
	s.start(config)
	s.expect("OLD")

	s.create("LATER")
	s.Stop()
	must(t, os.Remove(s.path("lite.db")))
	restored := s.store(t, "restore", "--from", "all").expect(t, fails, "still lacks 3 logs", lost)
	s.paste(t, firstRemedy(t, restored.stderr)).expect(t, succeeds)
	s.start(config)
	s.expect("OLD")
}

func TestSourceCopiesNothingAgainAfterTheRestoreOfItsUpstream(t *testing.T) {
	t.Parallel()
	for _, stopped := range []bool{false, true} {
		t.Run(fmt.Sprint("stopped ", stopped), func(t *testing.T) {
			t.Parallel()
			s := newSwap(t, plainJetStream)
			s.store(t, "backup", "--out", "before the source").expect(t, succeeds)
			s.source("OLD")
			s.expectCopiedOnce(swapMessages + 1)
			s.check(s.js.DeleteStream(t.Context(), "OLD"))
			if stopped {
				s.Stop()
			}
			s.store(t, "restore", "--from", "before the source", "--stream", "OLD").expect(t, succeeds)
			if stopped {
				s.start(plainJetStream)
			}
			s.expectCopiedOnce(swapMessages + 2)
		})
	}
}

func TestSourceThatIsRemovedDuringARestoreCopiesNothingAgain(t *testing.T) {
	t.Parallel()
	s := newSwap(t, plainJetStream)
	s.source("OLD")
	s.expectCopiedOnce(swapMessages + 1)
	s.store(t, "backup", "--out", "b").expect(t, succeeds)
	s.check(s.js.DeleteStream(t.Context(), "OLD"))
	s.source()
	r := s.store(t, "restore", "--from", "b", "--stream", "OLD").expect(t, succeeds)
	if strings.Contains(r.stderr, "ALL") {
		t.Errorf("a stream that has no source is named: %s", r.stderr)
	}
	s.source("OLD")
	s.expectCopiedOnce(swapMessages + 2)
}
