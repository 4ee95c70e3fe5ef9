//go:build integration

package plugins

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
)

const reloaded = "Reloaded server configuration"

// incidents happen to one server, in this order. Each expects what the compiled-in file driver does, unless the
// server says what the store lacks.
var incidents = []struct {
	name   string
	happen func(*rig)
}{
	{"reloaded with changed settings", (*rig).changeSettings},
	{"reloaded with a changed secret", (*rig).changeSecret},
	{"upgraded", (*rig).upgrade},
	{"frozen", (*rig).freeze},
	{"killed", (*rig).kill},
	{"backed up", (*rig).backUp},
	{"moved", (*rig).move},
	{"started without its volume", (*rig).loseVolume},
	{"started on a disk that another program has filled", (*rig).startOnFullDisk},
	{"full and freed", (*rig).fillAndFree},
}

func TestEveryStoreSurvivesIncidentsLikeTheFileStore(t *testing.T) {
	t.Parallel()
	small := []pairing{{"file", "compiled"}, {"file", "process"}, {"sqlite", "compiled"}, {"template", "wasm"}}
	all := []pairing{{"template", "wasm"}, {"memory", "wasm"}, {"moody", "wasm"}}
	for _, driver := range []string{"file", "memory", "sqlite", "postgres", "mysql", "tiered"} {
		all = append(all, pairing{driver, "compiled"}, pairing{driver, "process"})
	}
	for _, p := range testsize.Pick(small, all) {
		t.Run(p.driver+"-"+p.runtime, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, p)
			for _, incident := range incidents {
				t.Log("incident:", incident.name)
				incident.happen(r)
			}
		})
	}
}

func (r *rig) changeSettings() {
	r.reload(r.config(), reloaded)
	r.reload(strings.Replace(r.config(), "main { ", "main { budget: 1MB, ", 1), "not supported")
	if r.settings != "" {
		changes := strings.NewReplacer("disk/main", "disk/new", "24MB", "25MB", `"."`, `"new"`,
			"dsn:", "prefix: new, dsn:")
		r.reload(changes.Replace(r.config()), "not supported")
	}
	r.reload(r.config(), reloaded)
	r.checkNumbers()
}

// changeSecret logs in to the database as another user, and then has only that user's successor left.
func (r *rig) changeSecret() {
	if !r.database() || r.db.Elsewhere() {
		return
	}
	create, drop := "CREATE ROLE %s SUPERUSER LOGIN", "ALTER ROLE early NOLOGIN"
	if r.driver == "mysql" {
		create = "GRANT ALL ON *.* TO %s@localhost IDENTIFIED BY 'its-password'"
		drop = "DROP USER early@localhost"
	}
	for _, user := range []string{"early", "late"} {
		login := strings.NewReplacer("user=trellis", "user="+user, "root@", user+":its-password@")
		r.settings = fmt.Sprintf("dsn: %q", login.Replace(r.db.DSN))
		r.reload(r.config(), "the new connection string")
		r.checkNumbers()
		must(r.t, r.db.Execute(r.t.Context(), fmt.Sprintf(create, user)))
		r.reload(r.config(), reloaded)
	}
	must(r.t, r.db.Execute(r.t.Context(), drop))
	r.checkNumbers()
}

func (r *rig) upgrade() {
	if r.runtime == "compiled" {
		return
	}
	old, oldConfig := r.artefact, r.config()
	suffix := map[string]string{"process": "# version 2\n", "wasm": "\x00\x02\x01x"}[r.runtime]
	r.install(append(slices.Clone(old), suffix...))
	r.reload(oldConfig, "checksum mismatch")
	if r.volatile() {
		if testsize.Full() { // it compiles another module
			r.reload(r.config(), "would lose all data")
		}
		r.install(old)
		r.reload(oldConfig, reloaded)
	} else {
		r.reload(r.config(), reloaded)
		r.WaitFor("Storage plugin replaced")
		r.checkNumbers()
		r.run("plugin", "reload", "--socket", "admin", "main") // checks the new pin
	}
	r.checkNumbers()
}

// freeze stops the process that has the store while a message is published.
func (r *rig) freeze() {
	pid := r.PID()
	if r.runtime == "process" {
		pid = children(r.t, r.Server)[0]
	}
	must(r.t, syscall.Kill(pid, syscall.SIGSTOP))
	number := fmt.Sprint(r.stored)
	_, err := r.js.PublishAsync("s", []byte(number), jetstream.WithMsgID(number))
	if err == nil && pid != r.PID() {
		_, err = r.js.AccountInfo(r.t.Context())
	}
	must(r.t, errors.Join(err, syscall.Kill(pid, syscall.SIGCONT)))
	r.checkNumbers()
}

func (r *rig) kill() {
	if r.runtime == "process" && !r.volatile() {
		must(r.t, syscall.Kill(children(r.t, r.Server)[0], syscall.SIGKILL))
		r.checkNumbers()
	}
	plugins := children(r.t, r.Server)
	r.Kill()
	for _, pid := range plugins {
		awaitEnd(r.t, pid)
	}
	must(r.t, os.RemoveAll(r.Path("disk/lock"))) // that of moody outlasts its process
	r.restart()
	r.checkNumbers()
}

func (r *rig) backUp() {
	r.run("store", "backup", "-c", "server.conf", "--store", "main", "--out", "backup")
	if !r.volatile() {
		must(r.t, r.js.DeleteStream(r.t.Context(), "S"))
		r.Stop()
		r.run("store", "restore", "-c", "server.conf", "--store", "main", "--from", "backup", "--replace")
		r.start()
	}
	r.checkNumbers()
}

func (r *rig) move() {
	r.reload(strings.Replace(r.config(), "default: main", "default: other", 1), reloaded)
	r.run("store", "move", "-c", "server.conf", "--from", "main", "--to", "other")
	r.checkNumbers()
	r.reload(r.config(), reloaded)
	if !r.volatile() {
		r.run("store", "move", "-c", "server.conf", "--from", "other", "--to", "main")
		r.checkNumbers()
	}
}

func (r *rig) loseVolume() {
	if !strings.Contains(r.settings, "disk/main") {
		return
	}
	r.Stop()
	config := strings.Replace(r.config(), "disk/main", "disk/absent", 1)
	failed := server.Launch(r.t, server.Options{Dir: r.dir, Config: config})
	if failed.Wait() == 0 || !strings.Contains(failed.Stderr(), "Check that its volume is mounted") {
		r.t.Fatal(failed.Stderr())
	}
	for _, name := range []string{"disk/absent", "disk/absent.db"} {
		_, err := os.Stat(r.Path(name))
		if !errors.Is(err, fs.ErrNotExist) && os.Getenv(pluginBinaryVariable) == "" {
			r.t.Errorf("an empty store was created in %s (%v)", name, err)
		}
	}
	r.start()
	r.checkNumbers()
}

func (r *rig) startOnFullDisk() {
	if !r.smallDisk || !strings.Contains(r.settings, "disk/main") {
		return
	}
	r.Stop()
	filler, err := os.Create(r.Path("disk/filler"))
	must(r.t, err)
	for zeros := make([]byte, 1<<20); err == nil; {
		_, err = filler.Write(zeros)
	}
	must(r.t, filler.Close())
	r.start()
	must(r.t, os.Remove(filler.Name()))
	r.checkNumbers()
	_, err = r.js.CreateStream(r.t.Context(), jetstream.StreamConfig{Name: "FREED"})
	must(r.t, err)
	for range 4 {
		_, err = r.js.Publish(r.t.Context(), "FREED", make([]byte, 100<<10))
		must(r.t, err)
	}
	must(r.t, r.js.DeleteStream(r.t.Context(), "FREED"))
	r.Stop() // the next incident needs the default of max_file
	r.start()
}

// fillAndFree fills the store with jobs. Workers, a restart, a purge and a deletion must all still work.
func (r *rig) fillAndFree() {
	if r.database() || r.driver == "memory" && r.runtime != "wasm" {
		r.WaitFor("a reserve of free space")
		return
	}
	if !r.smallDisk && !r.volatile() {
		r.t.Skip("NOT TESTED: a full disk, because a file system cannot be mounted here")
	}
	ctx := r.t.Context()
	jobs, err := r.js.CreateStream(ctx, jetstream.StreamConfig{Name: "JOBS", Retention: jetstream.WorkQueuePolicy})
	must(r.t, err)
	worker, err := jobs.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "worker"})
	must(r.t, err)
	accepted := r.flood(500) + r.flood(10) // pending messages count more than once
	r.t.Log("accepted jobs:", accepted)
	r.WaitFor("Storage is nearly full")
	const drained = 100
	batch, err := worker.Fetch(drained, jetstream.FetchMaxWait(natsgo.Patience))
	must(r.t, err)
	for job := range batch.Messages() {
		must(r.t, job.DoubleAck(ctx))
	}
	appendOnly := r.driver == "moody" // its journal never shrinks, and is read whole at a start
	if !r.volatile() && !appendOnly {
		r.Stop()
		r.start()
	}
	poll.Until(r.t, func() error {
		jobs, err = r.js.Stream(ctx, "JOBS")
		if err == nil && jobs.CachedInfo().State.Msgs != accepted-drained {
			return fmt.Errorf("%d of %d jobs are left", jobs.CachedInfo().State.Msgs, accepted)
		}
		return err
	})
	must(r.t, jobs.Purge(ctx, jetstream.WithPurgeKeep(1)))
	must(r.t, r.js.DeleteStream(ctx, "JOBS"))
	if appendOnly {
		return
	}
	_, err = r.js.CreateStream(ctx, jetstream.StreamConfig{Name: "JOBS"})
	for deadline := time.Now().Add(2 * time.Minute); err != nil && time.Now().Before(deadline); {
		time.Sleep(50 * time.Millisecond) // space returns within a minute
		_, err = r.js.CreateStream(ctx, jetstream.StreamConfig{Name: "JOBS"})
	}
	must(r.t, err)
	for range 2 { // more than the worker has freed
		poll.Until(r.t, func() error {
			_, err := r.js.Publish(ctx, "JOBS", make([]byte, 512<<10))
			return err
		})
	}
	r.checkNumbers()
}

// flood publishes jobs, a window at a time, until one is refused. It returns how many were accepted.
func (r *rig) flood(window int) (accepted uint64) {
	job := make([]byte, 2100)
	acks := make([]jetstream.PubAckFuture, window)
	for refused := false; !refused; {
		for i := range acks {
			var err error
			acks[i], err = r.js.PublishAsync("JOBS", job)
			must(r.t, err)
		}
		for _, ack := range acks {
			select {
			case <-ack.Ok():
				accepted++
			case err := <-ack.Err():
				refused = true
				if !strings.Contains(err.Error(), "reserved for deletions") {
					r.t.Fatalf("after %d jobs: %v", accepted, err)
				}
			case <-time.After(2 * time.Minute):
				r.t.Fatalf("no answer after %d jobs", accepted)
			}
		}
	}
	return accepted
}
