//go:build integration

package deployments

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/web"
)

func TestStreamsRejectSubjectsThatTheirMappingsMultiply(t *testing.T) {
	t.Parallel()
	p := startSingle(t, jetStream)
	app, ctx := p.as("app"), t.Context()
	js, long := app.jetStream(), strings.Repeat("x", 3900)
	multiplied := "out" + strings.Repeat(".{{wildcard(1)}}", 45_000)
	for _, config := range []jetstream.StreamConfig{
		{Name: "R", RePublish: &jetstream.RePublish{Source: "R.*", Destination: multiplied}},
		{Name: "T", SubjectTransform: &jetstream.SubjectTransformConfig{Source: "T.*", Destination: multiplied}},
	} {
		config.Subjects, config.AllowAtomicPublish = []string{config.Name + ".*"}, true
		_, err := js.CreateStream(ctx, config)
		check(t, err)
		for range 40 {
			_, err = js.Publish(ctx, config.Name+"."+long, nil)
			expectFailure(t, err, "the mapped subject is longer")
		}
		_, err = js.PublishMsg(ctx, &nats.Msg{Subject: config.Name + "." + long, Header: nats.Header{
			"Nats-Batch-Id": {"b"}, "Nats-Batch-Sequence": {"1"}, "Nats-Batch-Commit": {"1"},
		}})
		expectFailure(t, err, "the mapped subject is longer")
	}

	twice := &jetstream.SubjectTransformConfig{Source: "U.*", Destination: "U.$1.$1"}
	_, err := js.CreateStream(ctx,
		jetstream.StreamConfig{Name: "U", Subjects: []string{"U.*"}, SubjectTransform: twice})
	check(t, err)
	_, err = js.Publish(ctx, "U."+long[:1000], nil)
	check(t, err)
	_, err = js.CreateStream(ctx, jetstream.StreamConfig{Name: "O", Sources: []*jetstream.StreamSource{{
		Name: "U", SubjectTransforms: []jetstream.SubjectTransformConfig{{Source: "U.*.*", Destination: multiplied}},
	}}})
	check(t, err)
	if line := p.WaitFor("Copying is paused"); !strings.Contains(line.Text, "the mapped subject is longer") {
		t.Errorf("the log says %v", line)
	}
	expectWithinCap(p)
}

func TestSchedulesThatAreDueTogetherAreStoredInSteps(t *testing.T) {
	t.Parallel()
	schedules := testsize.Pick(40, 5000)
	p := startSingle(t, jetStream)
	app, ctx := p.as("app"), t.Context()
	js := app.jetStream()
	stream, err := js.CreateStream(ctx, jetstream.StreamConfig{
		Name: "S", Subjects: []string{"s.>"}, AllowMsgSchedules: true, MaxMsgsPerSubject: 1,
		Storage: jetstream.MemoryStorage,
	})
	check(t, err)
	_, err = js.Publish(ctx, "s.source", make([]byte, 1_000_000))
	check(t, err)
	due := "@at " + time.Now().Add(testsize.Pick(time.Second, 5*time.Second)).UTC().Format(time.RFC3339)
	for n := range schedules {
		check(t, app.conn.PublishMsg(&nats.Msg{Subject: fmt.Sprint("s.timer.", n), Header: nats.Header{
			"Nats-Schedule": {due}, "Nats-Schedule-Source": {"s.source"}, "Nats-Schedule-Target": {"s.copy"},
		}}))
	}
	for part := range 40 { // each has the time of one wait
		poll.Until(t, func() error {
			info, err := stream.Info(ctx)
			if err == nil && info.State.LastSeq < uint64(1+schedules+(part+1)*schedules/40) {
				return fmt.Errorf("the last sequence is %d", info.State.LastSeq)
			}
			return err
		})
	}
	expectWithinCap(p)
}

func TestCountersAndStateAreChargedUntilTheirTransformIsRemoved(t *testing.T) {
	t.Parallel()
	for grant, store := range map[string]string{
		`"counters": true`: `ctx.increment(key + n++)`, `"state": "16MB"`: `ctx.state.set(key + n++, "x")`,
	} {
		t.Run(grant, func(t *testing.T) {
			t.Parallel()
			p := startSingle(t, jetStream+"budgets { max_memory: 8MB, max_cpu: -1 }\n"+
				grantingPatiently("counters: true, state: 16MB"))
			app := p.as("app")
			script := scriptOf(t, `let n = 0; const key = "k".repeat(1000);
				export default (m, ctx) => {
					try { for (let i = 0; i < 1000; i++) `+store+`; } catch (e) { return { text: "full" }; }
				}`)
			for round := range testsize.Pick(1, 100) {
				request := with(scriptOn("publish", "orders.>"), `"grants": {`+grant+`}, `+patientLimits)
				request.Name = fmt.Sprint("round", round)
				app.deploy(request, script)
				sub := app.subscribe("orders.new")
				for stored := 0; ; stored++ {
					app.publishAll("orders.new", []string{"x"})
					m, err := sub.NextMsg(server.Patience)
					if err != nil || stored > 8 {
						t.Fatalf("after %d MB: %v", stored, err)
					}
					if string(m.Data) == "full" {
						break
					}
				}
				if used := p.charged(); used < 7<<20 {
					t.Errorf("it is full at %d bytes", used)
				}
				check(t, sub.Unsubscribe())
				_, err := app.Remove(t.Context(), api.Request{Name: request.Name})
				check(t, err)
				p.awaitEmptyBudget()
			}
			expectWithinCap(p)
		})
	}
}

func TestRemovedTransformsLeaveNoStateOnTheHeap(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	p := startSingle(t, jetStream+"http: \"127.0.0.1:-1\"\nbudgets { max_cpu: -1 }\n"+grantingPatiently("state: 64MB"))
	script := scriptOf(t, `const value = new Uint8Array(1e5).fill(1);
		export default (m, ctx) => { for (let i = 0; i < 400; i++) ctx.state.set("k" + i, value); }`)
	for range testsize.Pick(6, 60) {
		app := p.as("app") // it stays connected, and so refers to the pipeline that it has used
		app.deploy(with(scriptOn("publish", "orders.>"), `"grants": {"state": "64MB"}, `+patientLimits), script)
		app.publishAll("orders.new", []string{"x"})
		if used := p.charged(); used < 40e6 {
			t.Fatalf("%d bytes are charged", used)
		}
		_, err := p.as("app").Remove(t.Context(), api.Request{Name: "publish"})
		check(t, err)
		p.awaitEmptyBudget()
	}
	metrics := web.Of(p.Server, t).Get("/metrics").Body
	_, goal, _ := strings.Cut(metrics, "\ngo_memstats_next_gc_bytes ")
	var bytes float64
	if _, err := fmt.Sscan(goal, &bytes); err != nil || bytes > testsize.Pick(250e6, 500e6) {
		t.Errorf("the heap may grow to %v bytes; %v", bytes, err)
	}
}

func TestCopiesOfBucketsAreCharged(t *testing.T) {
	t.Parallel()
	p := startSingle(t, jetStream+"budgets { max_memory: 16MB }\n"+
		"deployments { accounts: [APP], rollback_window: 0s, max_grants { kv: [K0, K1] } }")
	app := p.as("app")
	script := scriptOf(t, `export default (m, ctx) => {
		try { return { text: ctx.kv("K" + m.subject.at(-1)).get("small")?.text() ?? "" }; }
		catch (e) { return { text: e.message }; }
	}`)
	for n := range 2 { // one copy fits
		name := fmt.Sprint("K", n)
		bucket, err := app.jetStream().CreateKeyValue(t.Context(), jetstream.KeyValueConfig{Bucket: name})
		check(t, err)
		request := with(scriptOn("publish", fmt.Sprint("orders.", n)),
			fmt.Sprintf(`"grants": {"kv": [%q], "kv_memory": 20000000}`, name))
		request.Name = fmt.Sprint("copy", n)
		app.deploy(request, script)
		app.pass(fmt.Sprint("orders.", n), "x")
		for key := range 12 {
			_, err = bucket.Put(t.Context(), fmt.Sprint(key), make([]byte, 500_000))
			check(t, err)
		}
		_, err = bucket.PutString(t.Context(), "small", "found")
		check(t, err)
	}
	awaitLookUp := func(want string, subjects ...string) {
		t.Helper()
		poll.Until(t, func() error {
			var got string
			for _, subject := range subjects {
				got += string(app.pass(subject, "x").Data)
			}
			if !strings.Contains(got, want) {
				return fmt.Errorf("got %q, want %q", got, want)
			}
			return nil
		})
	}
	awaitLookUp(`": account "APP" exceeds budgets.max_memory`, "orders.0", "orders.1")
	_, err := app.Remove(t.Context(), api.Request{Name: "copy0"})
	check(t, err)
	awaitLookUp("found", "orders.1")
	_, err = app.Remove(t.Context(), api.Request{Name: "copy1"})
	check(t, err)
	p.awaitEmptyBudget()
}

func TestDeadLettersOfAnAccountWaitForRoom(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	const room, size = 32 << 20, 500_000
	consumers := testsize.Pick(100, 700)
	p := startSingle(t, jetStream)
	app, ctx := p.as("app"), t.Context()
	stream := app.orders(strings.Repeat("x", size))
	silent := app.subscribe("dead") // it acknowledges nothing
	check(t, silent.SetPendingLimits(-1, -1))
	for n := range consumers {
		config := selecting(n, "dead_letter", "dead")
		config.HeadersOnly = true
		_, err := stream.CreateConsumer(ctx, config)
		check(t, err)
		check(t, next(t, app.pull(n, 1)).Term())
	}
	for range room / size {
		next(t, silent)
	}
	if used := p.charged(); used > room+4<<20 {
		t.Errorf("%d bytes are in flight", used)
	}
	check(t, silent.Unsubscribe())
	config := jetstream.StreamConfig{Name: "D", Subjects: []string{"dead"}, MaxMsgs: 1}
	dead, err := app.jetStream().CreateStream(ctx, config)
	check(t, err)
	poll.Until(t, func() error {
		info, err := dead.Info(ctx)
		if err == nil && info.State.LastSeq != uint64(consumers) {
			return fmt.Errorf("%d dead letters are stored", info.State.LastSeq)
		}
		return err
	})
	p.awaitEmptyBudget()
	expectWithinCap(p)
}

func TestConsumersOfLargeMessagesShareTheirAccountsReadBuffers(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	const messages = 2
	consumers := testsize.Pick(400, 12_000)
	p := startSingle(t, jetStream)
	app := p.as("app")
	stream := app.orders(slices.Repeat([]string{strings.Repeat("x", 1_000_000)}, messages)...)
	for n := range consumers {
		_, err := stream.CreateConsumer(t.Context(), jetstream.ConsumerConfig{
			Name: fmt.Sprint("C", n), HeadersOnly: true, MemoryStorage: true, InactiveThreshold: time.Hour,
		})
		check(t, err)
	}
	sub := app.subscribe(app.conn.NewInbox())
	for n := range consumers {
		request := fmt.Appendf(nil, `{"batch":%d}`, messages)
		check(t, app.conn.PublishRequest(fmt.Sprint("$JS.API.CONSUMER.MSG.NEXT.S.C", n), sub.Subject, request))
	}
	for range consumers * messages {
		next(t, sub)
	}
	expectPeakBelow(p, testsize.Pick(200, 400)<<10)
}

func TestCopiesOfBucketsThatCannotFitAreNotLoaded(t *testing.T) {
	t.Parallel()
	p := startSingle(t, jetStream+"budgets { max_memory: 12MB }\n"+
		"deployments { accounts: [APP], rollback_window: 0s, max_grants { kv: [K] } }")
	app := p.as("app")
	bucket, err := app.jetStream().CreateKeyValue(t.Context(), jetstream.KeyValueConfig{Bucket: "K"})
	check(t, err)
	for n := range 30 {
		_, err = bucket.Put(t.Context(), fmt.Sprint(n), make([]byte, 500_000))
		check(t, err)
	}
	created := app.subscribe("$JS.EVENT.ADVISORY.CONSUMER.CREATED.>")
	app.deploy(with(scriptOn("publish", "orders.>"), `"grants": {"kv": ["K"]}`), scriptOf(t,
		`export default (m, ctx) => { try { ctx.kv("K").get("0"); } catch (e) { return { text: e.message }; } }`))
	poll.Until(t, func() error {
		if got := string(app.pass("orders.new", "x").Data); !strings.Contains(got, "exceeds budgets.max_memory") {
			return fmt.Errorf("got %q", got)
		}
		return nil
	})
	if n, _, _ := created.Pending(); n > 0 {
		t.Errorf("%d loads have begun", n)
	}
}
