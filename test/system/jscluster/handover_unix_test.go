//go:build integration && unix

package jscluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

func TestRollingUpgradeHandsOverWithoutLossBesideAndToTheLastRelease(t *testing.T) {
	t.Parallel()
	released := lastRelease(t)
	all := startProgram(t, 3, released)
	for _, p := range all[:2] {
		p.Stop()
		p.options.Program = ""
		p.start()
		all.awaitHealthy()
	}
	app, old := all[0].connect("app"), all[2]
	app.create("S", 3, "")
	app.leadWhenReady("S", all[0].name)
	l := newHandoverLoad(app)
	l.use(func() *client { return all[0].connect("app") })
	l.publish(old.connect("app"), "S")
	l.request(old.connect("app"), 100) // that server answers "no responders" while there is no leader

	// This worker falls behind, so it acknowledges throughout each change.
	worker := old.connect("app")
	jobs := worker.subscribe(nats.NewInbox())
	const config = `,"max_ack_pending":-1,"ack_wait":%d,"deliver_subject":%q`
	worker.createDurable("PUSH", fmt.Sprintf(config, time.Hour, jobs.Subject))
	work := acknowledgeNext(jobs)
	stopWorker := repeatCall(t, work)

	for _, next := range []*process{all[1], all[0], all[1], all[0], old} {
		before := app.info("S").State.Messages
		app.awaitInfo("S", "more messages", func(info *api.StreamInfo) bool { return info.State.Messages > before+50 })
		app.leadWhenReady("S", next.name)
	}
	done := stopWorker()
	l.expectNoLoss()
	for n := range int(app.info("S").State.Messages) - done {
		check(t, work(n))
	}
	app.awaitAllAcknowledged("PUSH")
}
