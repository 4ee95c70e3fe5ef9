//go:build integration && unix

package jscluster

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/web"
)

func (p *process) wipe() {
	p.Kill()
	check(p.t, os.RemoveAll(p.Path("js")))
}

// awaitMessages waits until the server itself holds a number of messages.
func (p *process) awaitMessages(n uint64) {
	p.t.Helper()
	poll.Until(p.t, func() error {
		if got := web.Number(p.t, p.site().Object("/jsz"), "messages"); uint64(got) != n {
			return fmt.Errorf("%s has %d messages, want %d", p.name, got, n)
		}
		return nil
	})
}

// A publisher and a consumer go on while one server after the other is killed, frozen or wiped. The first round of each
// fault hits the leader.
func TestDrillLosesNothingAcknowledged(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	all := startProcesses(t, 3)
	app := all[0].connect("app")
	app.create("S", 3, "")
	app.create("MEM", 3, `,"storage":"memory"`)
	_, err := app.CreateConsumer(app.ctx, "S", jetstream.ConsumerConfig{Durable: "C"})
	check(t, err)
	faults := []struct {
		name           string
		inflict, cease func(*process)
	}{
		{"kill -9", func(p *process) { p.Kill() }, (*process).start},
		{"SIGSTOP", func(p *process) { p.Signal(syscall.SIGSTOP) }, func(p *process) { p.Signal(syscall.SIGCONT) }},
		{"wiped disk", (*process).wipe, (*process).start},
	}
	random := rand.New(rand.NewPCG(22, 0))
	var last, acked uint64
	for round := range uint64(testsize.Pick(3, 60)) {
		fault, victim := faults[round%3], all[random.IntN(len(all))]
		t.Logf("round %d: %s of %s", round, fault.name, victim.name)
		app = all.except(victim.name)[0].connect("app")
		if round < 3 || random.IntN(2) == 0 {
			app.lead("S", victim.name)
		}
		app.publish("MEM", round+1, round+1)
		last = app.publishDuring("S", last+1, func() {
			app.awaitInfo("S", "messages", func(info *api.StreamInfo) bool { return info.State.LastSeq > last+3 })
			fault.inflict(victim)
		})
		acked = app.acknowledge("S", "C", acked, last)
		last = app.publishDuring("S", last+1, func() {
			fault.cease(victim)
			all.awaitHealthy()
			app.settled("S")
			app.settled("MEM")
		})
		for _, p := range all {
			p.awaitMessages(last + round + 1)
		}
		app.nc.Close()
	}

	t.Log("all servers are killed at once, and each replica is read")
	for _, p := range all {
		p.Kill()
	}
	for _, p := range all {
		p.start()
	}
	all.awaitHealthy()
	app = all[0].connect("app")
	for _, p := range all {
		app.lead("S", p.name)
		app.awaitInfo("S", "its new leader", func(info *api.StreamInfo) bool { return info.Cluster.Leader == p.name })
		app.expectMessages("S", last)
	}
	app.acknowledge("S", "C", acked, last)
	app.settled("MEM")
	app.publish("MEM", 1, 1)
}

func TestRescueCommandRestartsGroupsFromTheSurvivor(t *testing.T) {
	t.Parallel()
	all := startProcesses(t, 3)
	survivor, app := all[2], all[2].connect("app")
	app.create("S", 3, "")
	app.must("CONSUMER.CREATE.S.C", `{"stream_name":"S","config":{"durable_name":"C"}}`, nil)
	app.publish("S", 1, 20)
	survivor.awaitMessages(20)
	rescue := func(arguments ...string) (string, error) {
		arguments = append([]string{"cluster", "rescue", "--server", survivor.URL("sys:sys")}, arguments...)
		output, err := exec.CommandContext(t.Context(), server.Binary(t), arguments...).CombinedOutput()
		return string(output), err
	}
	if output, err := rescue("--yes"); err != nil || !strings.Contains(output, "Every group has a leader") {
		t.Fatalf("on a healthy cluster: %v\n%s", err, output)
	}
	all[0].wipe()
	all[1].awaitMessages(20)
	all[1].Stop()

	t.Log("a stopped server exports its replica")
	folder := filepath.Join(t.TempDir(), "S")
	export := exec.CommandContext(t.Context(), server.Binary(t),
		"store", "export", "-c", "server.conf", "--account", "APP", "--stream", "S", "--out", folder)
	export.Dir = all[1].Path("")
	const exported = "20 messages, 1 consumer"
	if output, err := export.CombinedOutput(); err != nil || !strings.Contains(string(output), exported) {
		t.Fatalf("%v\n%s", err, output)
	}

	poll.Until(t, func() error {
		if output, err := rescue(); err == nil || strings.Count(output, "planned") != 2 {
			return fmt.Errorf("without --yes: %v\n%s", err, output)
		}
		return nil
	})
	if output, err := rescue("--yes"); err != nil || strings.Count(output, "rescued") != 2 {
		t.Fatalf("%v\n%s", err, output)
	}
	app.publish("S", 21, 30)

	t.Log("one server returns empty, and the other with its old data")
	all[0].start()
	all[1].start()
	all.awaitHealthy()
	app.settled("S")
	for _, p := range all {
		p.awaitMessages(30)
	}
	app.expectMessages("S", 30)

	t.Log("the export is a backup")
	app.must("STREAM.DELETE.S", "", nil)
	survivor.nats(t, "app", "stream restore --no-progress "+folder)
	app.settled("S")
	app.expectMessages("S", 20)
}
