//go:build integration && unix

package scenarios

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/sdk/conformance/dbserver"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testdb"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// replicatedPair is a PostgreSQL primary with a streaming standby. The connection string lists them in that order.
type replicatedPair struct {
	t                *testing.T
	primary, standby *dbserver.Server
	dsn              string
}

func startReplicatedPair(t *testing.T) *replicatedPair {
	p := &replicatedPair{t: t, primary: testdb.Start(t, dbserver.Postgres), standby: testdb.Start(t, dbserver.Postgres)}
	p.dsn = fmt.Sprintf("%s host=%s,%s", p.primary.DSN, folderOf(p.primary), folderOf(p.standby))
	p.must(p.primary.Execute(t.Context(), "CREATE ROLE reader LOGIN",
		"ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO reader"))
	p.primary.Kill()
	p.standby.Kill()
	data := folderOf(p.standby) + "/data"
	p.must(os.Rename(data, data+".unused"))
	p.must(exec.Command("cp", "-a", folderOf(p.primary)+"/data", data).Run())
	p.must(os.Remove(data + "/postmaster.pid"))
	p.must(os.WriteFile(data+"/standby.signal", nil, 0o644))
	follow := fmt.Appendf(nil, "primary_conninfo = '%s'\n", p.primary.DSN)
	p.must(os.WriteFile(data+"/postgresql.auto.conf", follow, 0o644))
	p.must(p.primary.Run())
	p.must(p.standby.Run())
	return p
}

func (p *replicatedPair) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

func awaitRows(t *testing.T, db *dbserver.Server, from string) {
	t.Helper()
	retry(t, func() error {
		n, err := db.Count(t.Context(), from)
		if err == nil && n == 0 {
			return fmt.Errorf("there is no row in %s", from)
		}
		return err
	})
}

func (p *replicatedPair) awaitStandby() {
	awaitRows(p.t, p.primary, "pg_stat_replication WHERE replay_lsn >= pg_current_wal_flush_lsn()")
}

func (p *replicatedPair) promote() {
	p.must(p.standby.Execute(p.t.Context(), "SELECT pg_promote(true, 120)"))
}

func (p *replicatedPair) disconnect(db *dbserver.Server) {
	p.must(db.Execute(p.t.Context(),
		"SELECT pg_terminate_backend(pid, 30000) FROM pg_stat_activity WHERE application_name LIKE 'trellis%'"))
}

// inDatabase returns the options of a server in a new folder. more has further settings of its store.
func inDatabase(t *testing.T, driver, dsn, more string) server.Options {
	o := inOwnDir(t, fmt.Sprintf("main { driver: %s, dsn: %q%s }", driver, dsn, more))
	o.Env = []string{"TRELLIS_INVALID_CONFIG_EXIT=78"}
	return o
}

// runStoreCommand runs a command with the configuration of a server, in its folder.
func runStoreCommand(t *testing.T, o server.Options, args ...string) (string, error) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(o.Dir, "command.conf"), []byte(o.Config), 0o600); err != nil {
		t.Fatal(err)
	}
	command := server.Command(t, server.Binary(t), append(append([]string{"store"}, args...), "-c", "command.conf")...)
	command.Dir = o.Dir
	out, err := command.CombinedOutput()
	return string(out), err
}

// expectRefusedStart starts a server that must leave the store to its owner.
func expectRefusedStart(t *testing.T, o server.Options, owner *server.Server) {
	t.Helper()
	second := server.Launch(t, o)
	second.WaitFor("it belongs to a running server")
	if code := second.Wait(); code != 78 {
		t.Errorf("the second server exits with %d:\n%s", code, second.Stderr())
	}
	if name := fmt.Sprintf("process %d on ", owner.PID()); !strings.Contains(second.Stderr(), name) {
		t.Errorf("it does not name %s:\n%s", name, second.Stderr())
	}
}

// ledger publishes to the stream ORDERS, and remembers what was acknowledged.
type ledger struct {
	t     *testing.T
	sent  int
	acked map[uint64]string
}

func newLedger(t *testing.T) *ledger { return &ledger{t: t, acked: make(map[uint64]string)} }

func (l *ledger) try(s *streamServer, body string, timeout time.Duration) error {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(l.t.Context(), timeout)
	defer cancel()
	ack, err := s.js.Publish(ctx, "ORDERS", []byte(body), jetstream.WithMsgID(body))
	if err != nil {
		return err
	}
	if earlier, used := l.acked[ack.Sequence]; used && earlier != body {
		l.t.Fatalf("sequence %d was acknowledged for %s and for %s", ack.Sequence, earlier, body)
	}
	l.acked[ack.Sequence] = body
	return nil
}

func (l *ledger) next() string {
	l.sent++
	return fmt.Sprint("message-", l.sent)
}

// publish must succeed at the first attempt.
func (l *ledger) publish(s *streamServer) {
	l.t.Helper()
	if err := l.try(s, l.next(), server.Patience); err != nil {
		l.t.Fatalf("%v\n%s", err, s.Stderr())
	}
}

func (l *ledger) publishEventually(s *streamServer) {
	l.t.Helper()
	body := l.next()
	retry(l.t, func() error { return l.try(s, body, server.Patience/3) })
}

func (l *ledger) expectRefusal(s *streamServer) {
	l.t.Helper()
	if l.try(s, l.next(), 3*time.Second) == nil {
		l.t.Fatalf("the server has acknowledged a message:\n%s", s.Stderr())
	}
}

func (l *ledger) verify(s *streamServer) {
	l.t.Helper()
	retry(l.t, func() error {
		stream, err := s.js.Stream(l.t.Context(), "ORDERS")
		if err != nil {
			return err
		}
		for seq, body := range l.acked {
			m, err := stream.GetMsg(l.t.Context(), seq)
			if err != nil || string(m.Data) != body {
				return fmt.Errorf("message %d is not %s: %v\n%s", seq, body, err, s.Stderr())
			}
		}
		return nil
	})
}

// ownerHistory is one store, which servers and commands come to and leave.
type ownerHistory struct {
	*replicatedPair
	*ledger
	t        *testing.T
	random   *rand.Rand
	options  server.Options // of the owner
	owner    *streamServer
	promoted bool
}

func (h *ownerHistory) elsewhere() server.Options { return inDatabase(h.t, "postgres", h.dsn, "") }

func (h *ownerHistory) read() {
	o := inDatabase(h.t, "postgres", h.dsn+[]string{"", " user=reader"}[h.random.IntN(2)], "")
	commands := [][]string{
		{"inspect"}, {"verify"}, {"repair"}, {"backup", "--out", "a"}, {"backup", "--all", "--out", "b"},
	}
	args := commands[h.random.IntN(len(commands))]
	if out, err := runStoreCommand(h.t, o, args...); err != nil {
		h.t.Fatalf("%v: %v\n%s", args, err, out)
	}
}

func (h *ownerHistory) write() {
	out, err := runStoreCommand(h.t, h.elsewhere(), "repair", "--yes")
	if err == nil || !strings.Contains(out, "it belongs to a running server") {
		h.t.Fatalf("a command that writes has ended with %v:\n%s", err, out)
	}
}

func (h *ownerHistory) intrude() {
	o := h.elsewhere()
	if h.random.IntN(2) == 0 {
		h.must(os.CopyFS(filepath.Join(o.Dir, "state"), os.DirFS(filepath.Join(h.options.Dir, "state"))))
	}
	expectRefusedStart(h.t, o, h.owner.Server)
}

func (h *ownerHistory) restart() {
	if h.random.IntN(2) == 0 {
		h.owner.Kill()
	} else {
		h.owner.Stop()
	}
	if h.random.IntN(2) == 0 {
		h.options = h.elsewhere()
	}
	h.owner = startStreamServer(h.t, h.options)
	if strings.Contains(h.owner.Stderr(), "Asking whether the owner") && runtime.GOOS == "linux" {
		h.t.Errorf("the server has waited for one that had ended:\n%s", h.owner.Stderr())
	}
}

// pause replaces a frozen owner. One of the two servers ends after that has woken up.
func (h *ownerHistory) pause() {
	h.owner.Signal(syscall.SIGSTOP)
	wake := sync.OnceFunc(func() { h.owner.Signal(syscall.SIGCONT) })
	defer wake()
	options := h.elsewhere()
	replacement := startStreamServer(h.t, options)
	h.publish(replacement)
	wake()
	h.expectRefusal(h.owner)
	h.publish(replacement)
	if h.random.IntN(2) == 0 {
		h.owner.Stop()
		h.owner, h.options = replacement, options
		return
	}
	replacement.Kill()
	h.publishEventually(h.owner)
}

// failOver promotes the standby and boots the old primary, which is first in the list. Later it disturbs the new one.
func (h *ownerHistory) failOver() {
	switch {
	case !h.promoted:
		h.awaitStandby()
		h.primary.Kill()
		h.promote()
		h.promoted = true
		h.publishEventually(h.owner)
		h.must(h.primary.Run())
		h.disconnect(h.standby)
	case h.random.IntN(2) == 0:
		h.disconnect(h.standby)
	default:
		h.takeNewPrimaryAway()
	}
	h.publishEventually(h.owner)
}

func (h *ownerHistory) takeNewPrimaryAway() {
	socket, aside := folderOf(h.standby)+"/.s.PGSQL.5432", folderOf(h.standby)+"/.s.PGSQL.5433"
	dsn := h.standby.DSN
	h.must(os.Rename(socket, aside))
	h.standby.DSN += " port=5433"
	h.disconnect(h.standby)
	h.standby.DSN = dsn
	h.expectRefusal(h.owner)
	restarts := h.random.IntN(2) == 0
	if restarts {
		h.owner.Kill()
		early := server.Launch(h.t, h.options)
		early.WaitFor("has an old state of the store")
		if code := early.Wait(); code != 1 {
			h.t.Fatalf("a start that may succeed later exits with %d", code)
		}
	}
	h.must(os.Rename(aside, socket))
	if restarts {
		h.owner = startStreamServer(h.t, h.options)
	}
}

func TestADatabaseStoreHasOneOwnerAndLosesNothing(t *testing.T) {
	t.Parallel()
	for seed := range testsize.Pick[uint64](3, 24) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			h := &ownerHistory{
				replicatedPair: startReplicatedPair(t), ledger: newLedger(t), t: t,
				random: rand.New(rand.NewPCG(seed, 1)),
			}
			h.options = h.elsewhere()
			h.owner = startStreamServer(t, h.options)
			h.owner.fill(streamIn("ORDERS", ""))
			steps := []struct {
				name string
				run  func()
			}{
				{"read", h.read}, {"read", h.read}, {"write", h.write}, {"intrude", h.intrude}, {"pause", h.pause},
				{"restart", h.restart}, {"restart", h.restart}, {"restart", h.restart},
				{"fail over", h.failOver}, {"fail over", h.failOver}, {"fail over", h.failOver},
			}
			for _, i := range h.random.Perm(len(steps)) {
				t.Log(steps[i].name)
				steps[i].run()
				h.publish(h.owner)
				h.verify(h.owner)
			}
		})
	}
}
