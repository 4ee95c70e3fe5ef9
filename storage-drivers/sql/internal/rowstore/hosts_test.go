package rowstore_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/storage/claim"
	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowstore"
)

// writer returns the host and the user of the writer's session.
func (n *network) writer() string {
	for name, host := range n.hosts {
		for _, s := range host.open() {
			if s.label.Load() != nil && !s.broken.Load() {
				return s.user + "@" + name
			}
		}
	}
	return "none"
}

// oldAndNew gives the network the hosts "old" and "new", of which the first lacks an epoch and a record.
func (n *network) oldAndNew() {
	s := n.owner()
	n.hosts["old"] = n.db.copy()
	must(n.t, s.reopen())
	must(n.t, s.append())
	must(n.t, s.close())
	n.hosts["new"], n.hosts["empty"] = n.db.copy(), newDatabase(n.t)
}

func TestStartChoosesTheHostWithTheLatestData(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		hosts                 string
		standby, down, frozen string
		promoted              string
		known                 uint64 // the epoch in the state directory
		writer, err           string
		wait                  time.Duration
	}{
		"the later one":              {hosts: "old,new", writer: "new"},
		"in any order":               {hosts: "new,empty,old", writer: "new"},
		"the first of equals":        {hosts: "a,new", writer: "a"},
		"the promoted one of equals": {hosts: "a,new", promoted: "new", writer: "new"},
		"beside an equal standby":    {hosts: "a,new", standby: "a", writer: "new"},
		"beside a standby with more": {hosts: "old,new", standby: "new",
			err: "old lacks writes that the standby new has"},
		"beside one that is down": {hosts: "old,new", down: "old", known: 2, writer: "new"},
		"beside one that hangs": {hosts: "old,new", frozen: "old", known: 2, writer: "new",
			wait: 2 * time.Second},
		"old, but nothing says so":   {hosts: "old,new", down: "new", writer: "old"},
		"old, and all have answered": {hosts: "old,empty", known: 2, writer: "old"},
		"old, and another is down": {hosts: "old,new", down: "new", known: 2,
			err: "old has an old state of the store"},
		"old, and another hangs": {hosts: "old,new", frozen: "new", known: 2, err: "Bring new back",
			wait: 5 * time.Second},
		"only a standby, for reading": {hosts: "old,new", down: "old", standby: "new", writer: "new"},
		"none":                        {hosts: "old,old", down: "old", err: "connection refused"},
	} {
		subtest(t, name, func(t *testing.T) {
			n := newNetwork(t)
			n.oldAndNew()
			for name, host := range n.hosts {
				host.standby.Store(name == test.standby)
				host.down.Store(name == test.down)
				host.freeze(func(*session) bool { return name == test.frozen })
				host.timeline.Store(map[bool]uint64{false: 1, true: 2}[name == test.promoted])
			}
			began := time.Now()
			ctx := claimOf(claim.Claim{Role: claim.Server, Epoch: test.known})
			s, err := n.tryOpen(ctx, dsn("owner@"+test.hosts+"/")+`, "take_over": true`)
			wantError(t, err, test.err)
			want(t, "wait", time.Since(began), test.wait)
			if err == nil {
				want(t, "writer", n.writer(), "owner@"+test.writer)
				want(t, "unwritable", s.opening.Unwritable != nil, test.standby == test.writer)
				want(t, "records", s.read(), map[bool]string{true: "[1]", false: "[1 2]"}[test.writer == "old"])
			}
		})
	}
}

func TestRunningStoreFollowsAFailoverButNotAnOldCopy(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		timelines   [2]uint64 // of the first host and of the other
		lacks       string    // what the other host lacks
		firstIsBack bool
		writer, err string
	}{
		"complete standby":               {writer: "b"},
		"promoted, without a write":      {timelines: [2]uint64{1, 2}, lacks: "epoch", writer: "b"},
		"not promoted, without a write":  {timelines: [2]uint64{1, 1}, lacks: "write", err: "b has an old state"},
		"no timelines, without a write":  {lacks: "write", writer: "b"},
		"no timelines, without an epoch": {lacks: "epoch", err: "b has an old state"},
		"the first host is back":         {lacks: "write", firstIsBack: true, writer: "a"},
	} {
		subtest(t, name, func(t *testing.T) {
			n := newNetwork(t)
			n.hosts["b"] = newDatabase(t)
			b := n.hosts["b"]
			n.db.timeline.Store(test.timelines[0])
			b.standby.Store(true)
			s := n.open(as(claim.Server), dsn("owner@b,a/"))
			copies := map[string]*database{"epoch": n.db.copy()}
			must(t, s.reopen())
			copies["write"] = n.db.copy()
			must(t, s.append())
			copies[""] = n.db.copy()
			b.failOver(copies[test.lacks])
			b.standby.Store(false)
			b.timeline.Store(test.timelines[1])
			n.db.down.Store(!test.firstIsBack)
			wantError(t, s.reopen(), test.err)
			if test.err == "" {
				want(t, "writer", n.writer(), "owner@"+test.writer)
				must(t, s.append())
			}
		})
	}
}

func TestFormerPrimaryIsNotChosenForTheWritesOfAnotherServer(t *testing.T) {
	t.Parallel()
	for _, hosts := range []string{"a,former", "former,a"} {
		subtest(t, hosts, func(t *testing.T) {
			n := newNetwork(t)
			former := newDatabase(t)
			n.hosts["former"] = former
			former.down.Store(true)
			former.timeline.Store(1)
			n.db.timeline.Store(2)
			s := n.open(as(claim.Server), dsn("owner@"+hosts+"/"))
			former.failOver(n.db.copy())
			former.execute("UPDATE store SET epoch = 9, holder = 'another'")
			former.down.Store(false)
			must(t, s.reopen())
			want(t, "writer", n.writer(), "owner@a")
			n.db.down.Store(true)
			wantError(t, s.reopen(), "former has an old state")
			n.db.down.Store(false)
			must(t, s.reopen())
		})
	}
}

func TestReaderFindsAnotherHostWhenTheChosenOneIsDown(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := newNetwork(t)
		b := newDatabase(t)
		n.hosts["b"] = b
		b.standby.Store(true)
		s := n.open(context.Background(), dsn("owner@a,b/"))
		surveys := b.counting("SHOW STANDING")
		for _, c := range n.db.open() {
			c.broken.Store(c.label.Load() == nil)
		}
		s.read() // meets the broken connection
		want(t, "records and surveys", []any{s.read(), surveys.Load()}, "[[1] 0]")
		b.failOver(n.db.copy())
		n.db.down.Store(true)
		s.read()
		want(t, "records from the standby", s.read(), "[1]")
	})
}

func TestReloadAcceptsOnlyAConnectionStringThatLeadsToTheSameStore(t *testing.T) {
	t.Parallel()
	copied := func(n *network) { n.hosts["b"] = n.db.copy() }
	empty := func(n *network) { n.hosts["b"] = newDatabase(n.t) }
	down := func(n *network) { n.hosts["b"].down.Store(true) }
	taken := func(n *network) { n.hosts["b"].execute("UPDATE store SET epoch = 9, holder = 'another'") }
	failover := func(n *network) { n.db.down.Store(true) }
	hiccup := func(n *network) { n.db.failing("FROM store", 1, errRefused) }
	for name, test := range map[string]struct { // the host "b" begins as a copy that lacks a write
		dsn         string
		prepare     func(*network)
		writer, err string
	}{
		"the same":                     {"owner:secret@a/", nil, "owner@a", ""},
		"another user":                 {"next:secret@a/", nil, "next@a", ""},
		"malformed":                    {"owner:secret@a", nil, "owner@a", "malformed"},
		"a whole copy":                 {"owner@b/", copied, "owner@b", ""},
		"an empty database":            {"owner@b/", empty, "owner@a", "does not lead to this store's database"},
		"a host that is down":          {"owner@b/", down, "owner@a", "connection refused"},
		"another server's database":    {"owner@b/", taken, "owner@a", "another server has taken that over"},
		"an old copy":                  {"owner@b/", nil, "owner@a", "a copy that lacks acknowledged writes"},
		"an old copy after a failover": {"owner@b/", failover, "owner@b", ""},
		"an old copy after one error":  {"owner@b/", hiccup, "owner@a", "a copy that lacks acknowledged writes"},
	} {
		subtest(t, name, func(t *testing.T) {
			n := newNetwork(t)
			s := n.owner()
			n.hosts["b"] = n.db.copy()
			must(t, s.append())
			if test.prepare != nil {
				test.prepare(n)
			}
			commit, err := s.ReloadCredentials(t.Context(), n.settings(dsn(test.dsn)))
			wantError(t, err, test.err)
			if err == nil {
				commit()
			}
			if n.db.down.Load() {
				wantError(t, s.append(), lacksTransactions)
				must(t, s.reopen())
			}
			must(t, s.append())
			want(t, "writer", n.writer(), test.writer)
		})
	}
}

func TestStoreStaysIfTheCopyFallsBehindBeforeAReloadIsCommitted(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := newNetwork(t)
		s := n.owner()
		n.hosts["b"] = n.db.copy()
		commit, err := s.ReloadCredentials(t.Context(), n.settings(dsn("owner@b/")))
		must(t, err)
		must(t, s.append())
		commit()
		must(t, s.append())
		want(t, "writer and errors", []any{n.writer(), n.logged("keeps its old connection string")}, "[owner@a 1]")
	})
}

func TestOnlyTheCredentialsInAFileChangeWithoutAReload(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		text             string // "" deletes the file
		user, reloadsAs  string
		reloadErr, warns string
	}{
		"rotated":          {text: "\ufeffnext:secret@a/?x\r\n", user: "next@a", reloadsAs: "next@a"},
		"deleted":          {user: "owner@a", reloadsAs: "owner@a", warns: "The store is kept"},
		"empty":            {text: "\n", user: "owner@a", reloadsAs: "owner@a", warns: "The store is kept"},
		"cut off":          {text: "owner:sec", user: "owner@a", reloadsAs: "owner@a", warns: "The store is kept"},
		"shortened":        {text: "owner:secret@a/", user: "owner@a", reloadsAs: "owner@a"},
		"malformed":        {text: "next", user: "owner@a", reloadErr: "malformed"},
		"without password": {text: "next@a/", user: "owner@a", reloadsAs: "next@a"},
		"another host":     {text: "next:secret@b/", user: "owner@a", reloadsAs: "next@b"},
	} {
		subtest(t, name, func(t *testing.T) {
			n := newNetwork(t)
			file := filepath.Join(t.TempDir(), "dsn")
			settings := fmt.Sprintf(`"dsn_file": %q`, file)
			writeFile(t, file, "owner:secret@a/?x\n")
			s := n.open(as(claim.Server), settings)
			n.hosts["b"] = newDatabase(t)
			writeFile(t, file, test.text)
			if test.text == "" {
				must(t, os.Remove(file))
			}
			must(t, s.reopen())
			want(t, "writer", n.writer(), test.user)
			n.hosts["b"].failOver(n.db.copy())
			commit, err := s.ReloadCredentials(t.Context(), n.settings(settings))
			wantError(t, err, test.reloadErr)
			want(t, "warned", n.logged("The store is kept") == 1, test.warns != "")
			if err == nil {
				commit()
				must(t, s.append())
				want(t, "writer after a reload", n.writer(), test.reloadsAs)
			}
		})
	}
}

func TestFileThatAnUnchangedConnectionStringNamesIsReadAgain(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := newNetwork(t)
		n.service = "owner:secret"
		s := n.open(context.Background(), dsn("service@a/"))
		steps := [][2]string{{"next:secret", "next@a"}, {"incomplete", "next@a"}, {"last:secret", "last@a"}}
		for _, step := range steps {
			n.service = step[0]
			must(t, s.reopen())
			want(t, "writer", n.writer(), step[1])
		}
	})
}

func TestSettingsAreRefusedWithTheirReason(t *testing.T) {
	t.Parallel()
	for text, reason := range map[string]string{
		`{"dsn": "x", "readers": 1, "timeout": "1ms", "max_pending": 1, "trust_durability": true}`: "",
		`{"dsn": "x", "sync": "interval"}`:                           "",
		`{"dsn": "x", "sync": "interval", "trust_durability": true}`: "cannot be combined",
		`{"dsn": "x", "sync": "never"}`:                              "sync must be",
		`{"dsn": "x", "readers": 0}`:                                 "readers must be at least 1",
		`{"dsn": "x", "prefix": "a.b"}`:                              "lower-case letters",
		`{"dsn": "x", "dsn_file": "y"}`:                              "one of dsn and dsn_file",
		`{}`:                                                         "one of dsn and dsn_file",
		`{"dsn_file": "/no/such/file"}`:                              "dsn_file: ",
	} {
		settings, err := conformance.Settings(t, options, text)
		if err == nil {
			_, err = rowstore.ConnectionString(settings)
		}
		wantError(t, err, reason)
	}
}
