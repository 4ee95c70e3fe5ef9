//go:build integration

package deployments

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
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

func (u *user) jetStream() jetstream.JetStream {
	u.t.Helper()
	js, err := jetstream.New(u.conn, jetstream.WithDefaultTimeout(server.Patience))
	check(u.t, err)
	return js
}

// orders creates the stream S on orders.>, and stores the payloads on orders.new.
func (u *user) orders(payloads ...string) jetstream.Stream {
	u.t.Helper()
	js := u.jetStream()
	stream, err := js.CreateStream(u.t.Context(), jetstream.StreamConfig{Name: "S", Subjects: []string{"orders.>"}})
	check(u.t, err)
	for i, payload := range payloads {
		if i%2000 == 0 || i == len(payloads)-1 {
			_, err = js.Publish(u.t.Context(), "orders.new", []byte(payload))
		} else {
			err = u.conn.Publish("orders.new", []byte(payload))
		}
		check(u.t, err)
	}
	return stream
}

// selecting returns the configuration of consumer number n with one key of metadata, which lacks "trellis.".
func selecting(n int, key, value string) jetstream.ConsumerConfig {
	return jetstream.ConsumerConfig{
		Durable: fmt.Sprint("C", n), AckWait: time.Hour, Metadata: map[string]string{"trellis." + key: value},
	}
}

// pull asks consumer number n of the stream S for messages, and returns the subscription that gets them.
func (u *user) pull(n, batch int) *nats.Subscription {
	u.t.Helper()
	sub := u.subscribe(u.conn.NewInbox())
	check(u.t, sub.SetPendingLimits(-1, -1))
	request := fmt.Appendf(nil, `{"batch":%d}`, batch)
	check(u.t, u.conn.PublishRequest(fmt.Sprint("$JS.API.CONSUMER.MSG.NEXT.S.C", n), sub.Subject, request))
	return sub
}

// report returns a value that the server adds to the metadata of consumer number n.
func (u *user) report(n int, key string) string {
	u.t.Helper()
	consumer, err := u.jetStream().Consumer(u.t.Context(), "S", fmt.Sprint("C", n))
	check(u.t, err)
	return consumer.CachedInfo().Config.Metadata["_trellis."+key]
}

// largePatterns is a filter of 1 KB that selects everything. Each pattern would take 7 MB as a one-pass program.
func largePatterns() string {
	var terms []string
	for n := range 24 {
		terms = append(terms, fmt.Sprintf(`subject.matches(r"^\pL{1,400}%d$")`, n))
	}
	return "!(" + strings.Join(terms, " || ") + ")"
}

func TestFiltersAreRefusedPastTheBudgetAndStoredOnesLoad(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	limit := testsize.Pick(48, 256)
	p := startSingle(t, jetStream+fmt.Sprintf("http: \"127.0.0.1:-1\"\nbudgets { max_memory: %dMB }", limit))
	stream := p.as("app").orders("first")
	accepted, refused := 0, 0
	for accepted == 0 || refused < 10*accepted {
		_, err := stream.CreateConsumer(t.Context(), selecting(accepted, "filter", largePatterns()))
		switch {
		case err == nil:
			accepted++
		case strings.Contains(err.Error(), "budgets.max_cpu"):
			time.Sleep(10 * time.Millisecond)
		case accepted == 0 || !strings.Contains(err.Error(), "budgets.max_memory"):
			t.Fatal(err)
		default:
			refused++
		}
	}
	_, err := stream.CreateOrUpdateConsumer(t.Context(), selecting(0, "filter", largePatterns()))
	check(t, err)
	if used := p.charged() >> 20; used < int64(limit/2) || used > int64(limit) {
		t.Errorf("%d filters are charged with %d MiB", accepted, used)
	}
	metrics := web.Of(p.Server, t).Get("/metrics").Body
	for _, name := range []string{"memory_bytes", "memory_refusals_total", "cpu_seconds_total"} {
		if !strings.Contains(metrics, "budget_"+name+`{account="APP"`) {
			t.Errorf("no metric %s", name)
		}
	}
	expectWithinCap(p)

	p.Stop()
	p.options.Config = strings.Replace(p.options.Config, fmt.Sprint(limit, "MB"), fmt.Sprint(limit/10, "MB"), 1)
	p.start()
	app, slowed := p.as("app"), 0
	for n := range accepted {
		if m := next(t, app.pull(n, 1)); string(m.Data) != "first" {
			t.Fatalf("consumer %d delivers %q with %v", n, m.Data, m.Header)
		}
		if strings.Contains(app.report(n, "slowed"), "budgets.max_memory") {
			slowed++
		}
	}
	if used := p.charged() >> 20; slowed < accepted/2 || used > int64(limit/10) {
		t.Errorf("%d of %d consumers are slowed, and %d MiB are charged", slowed, accepted, used)
	}
	expectWithinCap(p)
	check(t, app.jetStream().DeleteStream(t.Context(), "S"))
	p.awaitEmptyBudget()
}

func TestHeldMessagesStayWithinTheBudgetAndInOrder(t *testing.T) {
	t.Parallel()
	consumers, messages := testsize.Pick(12, 600), testsize.Pick(6000, 140_000)
	limit := testsize.Pick[int64](1<<20, 256<<20)
	p := startSingle(t, jetStream+fmt.Sprintf("budgets { max_memory: %d }", limit))
	app := p.as("app")
	stream := app.orders(numbered("", messages)...)
	var subs []*nats.Subscription
	for n := range consumers {
		_, err := stream.CreateConsumer(t.Context(), selecting(n, "order_by", "subject"))
		check(t, err)
		subs = append(subs, app.pull(n, messages))
	}
	last := consumers - 1
	poll.Until(t, func() error {
		if !strings.Contains(app.report(last, "slowed"), "budgets.max_memory") {
			return errors.New("the last consumer is not slowed")
		}
		return nil
	})
	if used := p.charged(); used < limit/2 || used > limit+limit/4 {
		t.Errorf("%d bytes are charged", used)
	}
	for n := range 600 { // more than it holds
		m := next(t, subs[last])
		if string(m.Data) != fmt.Sprint(n) {
			t.Fatalf("message %d is %q", n, m.Data)
		}
		check(t, m.Ack())
	}
	expectWithinCap(p)
	check(t, app.jetStream().DeleteStream(t.Context(), "S"))
	p.awaitEmptyBudget()
}

// costlyFilter spends much of the cost limit on a message of 4 KB, and rejects it.
const costlyFilter = `json.matches(r"(a|b){1,60}c")`

func TestCostlyFiltersWaitForTheirAccountsShareOfTheCPU(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	p := newProcess(t, "n1", jetStream+"budgets { accounts { APP { max_cpu: 2 } } }")
	p.options.Config = strings.Replace(p.options.Config, "OTHER { ", "OTHER { jetstream: enabled, ", 1)
	p.start()
	app, other := p.as("app"), p.as("other")
	stream := app.orders(slices.Repeat([]string{strconv.Quote(strings.Repeat("ab", 2000))}, 1000)...)
	consumers := testsize.Pick(40, 400)
	for n := range consumers {
		poll.Until(t, func() error { // a slow machine may put the account into debt
			_, err := stream.CreateConsumer(t.Context(), selecting(n, "filter", costlyFilter))
			return err
		})
	}
	before, began := p.budget().CPUTime, time.Now()
	for n := range consumers {
		app.pull(n, 1)
	}
	poll.Until(t, func() error {
		if p.budget().CPUDebt == 0 {
			return errors.New("the account is not in debt")
		}
		return nil
	})

	_, err := other.orders("a").CreateConsumer(t.Context(), selecting(0, "filter", "true"))
	check(t, err)
	next(t, other.pull(0, 1))
	examined := 0
	for n := range consumers { // the waiting consumers still answer
		var passed int
		_, _ = fmt.Sscan(app.report(n, "passed_over"), &passed) // absent for none
		examined += passed
	}
	if examined > consumers*1000/10 {
		t.Errorf("the filters have examined %d messages in %v of CPU time, within %v",
			examined, p.budget().CPUTime-before, time.Since(began))
	}
	check(t, app.jetStream().DeleteStream(t.Context(), "S"))
	p.awaitEmptyBudget()
}

func TestLargeOutputsForConsumersAreHandledInSteps(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	const size = 500_000
	messages := testsize.Pick(48, 2560)
	for name, test := range map[string]struct{ hook, key, value string }{
		"its transform":       {"consumer", "transform", "consumer"},
		"the view of filters": {"deliver", "filter", "has(header.Number)"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := startSingle(t, jetStream+"deployments { accounts: [APP], rollback_window: 0s }\n"+
				"budgets { max_memory: 24MB, max_cpu: -1 }")
			app := p.as("app")
			var payloads []string
			for n := range messages {
				payloads = append(payloads, fmt.Sprint(n, " ", size))
			}
			stream := app.orders(payloads...)
			app.deploy(scriptOn(test.hook, "orders.>"), scriptOf(t, inflate))
			config := selecting(0, test.key, test.value)
			config.MaxAckPending = -1
			_, err := stream.CreateConsumer(t.Context(), config)
			check(t, err)
			for first := 0; first < messages; first += 64 {
				sub := app.pull(0, 64)
				for n := first; n < min(first+64, messages); n++ {
					if m := next(t, sub); m.Header.Get("Number") != fmt.Sprint(n) || len(m.Data) != size {
						t.Fatalf("message %d arrives with %d bytes and %v", n, len(m.Data), m.Header)
					}
				}
			}
			expectWithinCap(p)
			_, err = app.Remove(t.Context(), api.Request{Name: test.hook})
			check(t, err)
			check(t, app.jetStream().DeleteStream(t.Context(), "S"))
			p.awaitEmptyBudget()
		})
	}
}

func TestOperatorsTransformIsChargedToTheAccountWhoseConsumerNamesIt(t *testing.T) {
	t.Parallel()
	p := startSingle(t, jetStream+`transforms: [
	  { name: short, driver: rule, on: consumer, subjects: ">", config: { rules: [ { payload: '"b"' } ] } } ]`)
	app := p.as("app")
	_, err := app.orders("a").CreateConsumer(t.Context(), selecting(0, "transform", "short"))
	check(t, err)
	if m := next(t, app.pull(0, 1)); string(m.Data) != "b" || p.budget().CPUTime == 0 {
		t.Errorf("got %q for %+v", m.Data, p.budget())
	}
}
