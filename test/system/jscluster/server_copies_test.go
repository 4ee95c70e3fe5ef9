//go:build integration

package jscluster

import (
	"bytes"
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/internal/base/transfer"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// scatter makes a part for each subject that the payload lists.
type scatter struct{}

func (scatter) Describe() transform.Description {
	return transform.Description{
		Name: "scatter", Hooks: transform.OnPublish, Options: option.NewTable(), Expansion: 8,
		Reads: transform.Payload, Writes: transform.Subject,
	}
}

func (s scatter) Open(context.Context, *option.Settings, host.Host) (transform.Transformer, error) {
	return s, nil
}

func (scatter) Close(context.Context) error { return nil }

func (scatter) Transform(_ context.Context, batch *transform.Batch, answer *transform.Answer) error {
	for _, m := range batch.Messages {
		var parts []transform.Change
		for word := range bytes.FieldsSeq(m.Payload) {
			parts = append(parts, transform.Change{}.WithSubject(word))
		}
		answer.Replace(parts...)
	}
	return nil
}

func connectAlone(t *testing.T, config string) *client {
	dir := t.TempDir()
	s := testcluster.Start(t, testcluster.Options{}).Reserve()
	startDomain(s, dir, config)
	return connect(t, s, "app")
}

func (c *client) publishWith(subject, body string, header nats.Header) {
	c.t.Helper()
	_, err := c.PublishMsg(c.ctx, &nats.Msg{Subject: subject, Data: []byte(body), Header: header})
	check(c.t, err)
}

func scheduleSoon(target string) nats.Header {
	at := time.Now().Add(2 * time.Second).UTC().Format(time.RFC3339)
	return nats.Header{"Nats-Schedule": {"@at " + at}, "Nats-Schedule-Target": {target}}
}

const withSchedules = `,"allow_msg_schedules":true`

func TestRetriesOfARejectedMessageGiveOneCopy(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const rejecting = `{name: %s, on: %[1]s, driver: rule, subjects: "*.%[1]s", rejects_to: "R.x"
			config: {rules: [{reject: "no"}]}}`
		app := connectAlone(t,
			"transforms: ["+fmt.Sprintf(rejecting, "ingest")+", "+fmt.Sprintf(rejecting, "publish")+"]")
		app.create("R", 1, "")
		app.create("S", 1, withSchedules)
		copies := uint64(0)
		expectMore := func(n uint64) {
			t.Helper()
			copies += n
			time.Sleep(20 * time.Second)
			app.awaitMessages("R", copies)
		}
		app.publishRounds(1, "S.a")
		const upstream = `{"name":"S","subject_transforms":[{"src":"S.a","dest":"x.ingest"}]}`
		app.must("STREAM.CREATE.T", `{"name":"T","sources":[`+upstream+`]}`, nil)
		expectMore(1)
		app.must("STREAM.CREATE.M", `{"name":"M","mirror":`+upstream+`}`, nil)
		expectMore(1)
		for _, hook := range []string{"ingest", "publish"} {
			app.publishWith("S.schedule."+hook, "x", scheduleSoon("S."+hook))
			expectMore(1)
			app.create("F"+hook, 1, "")
			app.publishRounds(1, "F"+hook+".a")
			app.addDurable("F"+hook, "F"+hook+".a", `"trellis.forward":"S.`+hook+`"`)
			expectMore(1)
			for range 2 { // a client's retry is a new message
				check(t, app.nc.PublishMsg(&nats.Msg{Subject: "S." + hook, Header: nats.Header{"Nats-Msg-Id": {"a"}}}))
			}
			expectMore(2)
		}
	})
}

func TestSourceInAnotherAccountGivesOneCopyOfWhatItsExportRejects(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		config := fmt.Sprintf(`jetstream { store_dir: %q }
			transforms: [{name: t, on: export, driver: rule, subjects: "S.>", rejects_to: "R.x"
			  config: {rules: [{reject: "no"}]}}]
			accounts {
			  APP { jetstream: enabled, users: [{user: app, password: app}]
			    exports: [{stream: "copy.>"}, {service: "$JS.API.>"}] }
			  OTHER { jetstream: enabled, users: [{user: other, password: other}]
			    imports: [{stream: {account: APP, subject: "copy.>"}}
			      {service: {account: APP, subject: "$JS.API.>"}, to: "app.API.>"}] }
			}`, t.TempDir())
		s := testcluster.Start(t, testcluster.Options{}).Add(testcluster.Settings{Standalone: true, Config: config})
		app, other := connect(t, s, "app"), connect(t, s, "other")
		app.create("R", 1, "")
		app.create("S", 1, "")
		app.publishRounds(2, "S.a")
		other.create("T", 1, `,"sources":[{"name":"S","external":{"api":"app.API","deliver":"copy"}}]`)
		time.Sleep(20 * time.Second)
		app.awaitMessages("R", 2)
		// An export that rejects a message withholds it for good, so nothing waits.
		other.awaitTransfer("T", "no backlog", func(r transfer.Report) bool { return !r.Stalled && r.Backlog == 0 })
	})
}

func TestStreamStoresWhatAnotherRepublishes(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		app := connectAlone(t, "")
		app.create("S", 1, "")
		app.create("OUT", 1, "")
		app.create("T", 1, `,"sources":[{"name":"S"}],"republish":{"src":">","dest":"OUT.>"},"allow_atomic":true,`+
			`"allow_msg_ttl":true,"allow_rollup_hdrs":true`)
		app.publishRounds(1, "S.a")
		app.awaitMessages("OUT", 1)
		for i, header := range []nats.Header{
			{"Nats-Expected-Stream": {"T"}}, {"Nats-TTL": {"1h"}}, {"Nats-Rollup": {"sub"}},
			{"Nats-Batch-Id": {"b"}, "Nats-Batch-Sequence": {"1"}, "Nats-Batch-Commit": {"1"}},
		} {
			app.publishWith("T.a", "x", header)
			app.awaitMessages("OUT", uint64(2+i))
		}

		app.create("A", 1, "")
		app.must("STREAM.CREATE.B", `{"name":"B","sources":[{"name":"A"}],"republish":{"src":">","dest":"A.>"}}`, nil)
		app.publishRounds(1, "A.cycle")
		time.Sleep(5 * time.Second)
		app.awaitMessages("A", 2)
	})
}

func TestRefusalCountsAsADropUnlessThePublisherGetsIt(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		config := fmt.Sprintf(`jetstream { store_dir: %q }
			accounts {
			  OTHER { users: [{user: other, password: other}], exports: [{stream: "S.>"}] }
			  APP { users: [{user: app, password: app}], imports: [{stream: {account: OTHER, subject: "S.>"}}]
			        jetstream: enabled }
			}`, t.TempDir())
		s := testcluster.Start(t, testcluster.Options{}).Add(testcluster.Settings{Standalone: true, Config: config})
		app, other := connect(t, s, "app"), connect(t, s, "other")
		app.create("S", 1, `,"max_msgs":1,"discard":"new"`)
		app.publishRounds(1, "S.a")
		if _, err := app.Publish(app.ctx, "S.a", nil); err == nil {
			t.Fatal("the full stream has stored a message")
		}
		for _, reply := range []string{"", "_INBOX.x", "any"} {
			check(t, other.nc.PublishMsg(&nats.Msg{Subject: "S.a", Reply: reply}))
		}
		time.Sleep(time.Second)
		if n := s.Node().Broker().Sessions().Dispatcher().Drops().Total(drops.StreamRefused); n != 3 {
			t.Fatalf("%d drops, want 3", n)
		}
	})
}

func TestPartsOfAScheduledMessageReachTheStreamsOfTheirSubjects(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := reserveCluster(t, 3, `transforms: [{name: s, driver: scatter, on: publish, subjects: "S.due"
			emit: ["S.>", "T.>", "plain"]}]`)
		for _, s := range c.Servers {
			s.Drivers.Transform = append(s.Drivers.Transform, scatter{})
		}
		app := connect(t, c.start().Servers[0], "app")
		app.create("S", 1, on("n2")+withSchedules)
		app.create("T", 1, on("n3")+`,"max_msgs":1,"discard":"new"`)
		plain, err := app.nc.SubscribeSync("plain")
		check(t, err)
		app.publishWith("S.schedule", "S.a S.b plain T.a T.b", scheduleSoon("S.due"))
		time.Sleep(10 * time.Second)
		app.awaitMessages("S", 1) // the schedule waits for room
		app.must("STREAM.UPDATE.T", streamConfig("T", 1, on("n3")), nil)
		app.awaitMessages("S", 2)
		app.awaitMessages("T", 2)
		if n, _, _ := plain.Pending(); n != 1 {
			t.Errorf("the subscriber has got %d messages", n)
		}

		// The same sequence in a recreated stream is no duplicate, and a schedule ends without a part of its own.
		app.must("STREAM.DELETE.S", "", nil)
		app.create("S", 1, on("n2")+withSchedules)
		app.publishWith("S.schedule", "plain T.a T.b", scheduleSoon("S.due"))
		app.awaitMessages("T", 4)
		app.awaitMessages("S", 0)

		// A TTL and a rollup apply only where they are allowed.
		const allowing = `,"allow_msg_ttl":true,"allow_rollup_hdrs":true`
		app.must("STREAM.UPDATE.S", streamConfig("S", 1, on("n2")+withSchedules+allowing), nil)
		schedule := scheduleSoon("S.due")
		schedule.Set("Nats-Schedule-TTL", "10s")
		schedule.Set("Nats-Schedule-Rollup", "sub")
		app.publishWith("S.schedule", "T.a", schedule)
		app.awaitMessages("T", 5)
		app.awaitMessages("S", 0)
		app.must("STREAM.UPDATE.T", streamConfig("T", 1, on("n3")+allowing), nil)
		time.Sleep(time.Second)
		app.publishWith("S.schedule", "T.a", schedule)
		time.Sleep(15 * time.Second)
		app.awaitMessages("T", 2) // those on T.b
	})
}
