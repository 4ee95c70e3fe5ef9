package differential

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// The first and the last time that fit in Unix nanoseconds are in 1677 and 2262.
var (
	pastTimes = []any{
		"0001-01-01T00:00:00Z", "1600-01-01T00:00:00Z", "1677-09-21T00:12:43.145224192Z",
		"1969-12-31T23:59:59.999999999Z", "1970-01-01T00:00:00Z",
	}
	futureTimes = []any{"2262-04-11T23:47:16.854775807Z", "2262-04-11T23:47:17Z", "9999-12-31T23:59:59.999999999Z"}

	extremeTimes     = slices.Concat(pastTimes, futureTimes)
	extremeDurations = []any{int64(math.MinInt64), -1, 0, int64(math.MaxInt64)}
	// withShortest is for the fields that have a minimum. Elsewhere a timer would fire during the step.
	withShortest = append([]any{1}, extremeDurations...)
	// extremeTexts are durations in headers. A number counts seconds.
	extremeTexts = []any{
		"0", "0s", "1ns", "-1", "-1s", "-2562047h", "2562047h", "2562048h", "9223372036", "9223372037",
		"9223372036854775807",
	}
)

// outOfRange matches a time to search by that does not fit in Unix nanoseconds.
var outOfRange = regexp.MustCompile(`(start_time|up_to_time)":"(1600-|2262-04-11T23:47:17|9999-)[^"]*`)

// withTimesInRange returns the requests for nats-server. Each time that it would get wrong is replaced by one that
// selects the same messages.
func withTimesInRange(requests []request) []request {
	requests = slices.Clone(requests)
	for i := range requests {
		requests[i].body = outOfRange.ReplaceAllStringFunc(requests[i].body, func(member string) string {
			name, value, _ := strings.Cut(member, `":"`)
			if value < "2000" {
				return name + `":"1970-01-01T00:00:00Z`
			}
			return name + `":"` + distantFuture
		})
	}
	return requests
}

// A timeField is a place where a client gives a time or a duration.
type timeField struct {
	name   string
	values []any
	// try uses a value. The operation of the requests that it may affect is "<name> = <value>".
	try func(g *generator, operation string, value any)
}

var timeFields = []timeField{
	{"max_age", withShortest, inStream("max_age")},
	{"duplicate_window", extremeDurations, inStream("duplicate_window")},
	{"subject_delete_marker_ttl", withShortest, inStream("subject_delete_marker_ttl")},
	{"consumer_limits.inactive_threshold", extremeDurations, inConsumerLimits},
	{"opt_start_time of a copy", extremeTimes, inCopy},

	{"ack_wait", extremeDurations, inConsumer("ack_wait", nil)},
	{"backoff", extremeDurations, inBackoff},
	{"inactive_threshold", extremeDurations, inConsumer("inactive_threshold", object{"deliver_subject": "deliver.X"})},
	{"max_expires", withShortest, inConsumer("max_expires", nil)},
	{"idle_heartbeat", withShortest, inConsumer("idle_heartbeat", object{"deliver_subject": "deliver.X"})},
	{"priority_timeout", extremeDurations, inConsumer("priority_timeout",
		object{"priority_policy": "pinned_client", "priority_groups": []string{"g"}})},
	{"opt_start_time", extremeTimes, inConsumer("opt_start_time", object{"deliver_policy": "by_start_time"})},
	{"pause_until", extremeTimes, inConsumer("pause_until", nil)},
	{"pause_until of a pause", extremeTimes, inPause},
	{"expires of a pull", extremeDurations, inPull("expires", nil)},
	{"idle_heartbeat of a pull", extremeDurations, inPull("idle_heartbeat", object{"expires": time.Hour})},
	{"delay of a nak", extremeDurations[1:], inNak},

	{"Nats-TTL", extremeTexts, inHeader("Nats-TTL: %s")},
	{"Nats-Schedule-TTL", extremeTexts, inHeader("Nats-Schedule-TTL: %s", "Nats-Schedule: @at "+distantFuture, toOut)},
	{"@every", extremeTexts, inHeader("Nats-Schedule: @every %s", toOut)},
	{"@at", futureTimes, inHeader("Nats-Schedule: @at %s", toOut)},
	{"@at", pastTimes, inOverdueSchedule},

	{"start_time of a get", extremeTimes, inGet("STREAM.MSG.GET.", "start_time", nil)},
	{"start_time of a direct get", extremeTimes, inGet("DIRECT.GET.", "start_time", nil)},
	{"start_time of a batch", extremeTimes, inGet("DIRECT.GET.", "start_time", object{"batch": 5})},
	{"up_to_time", extremeTimes, inGet("DIRECT.GET.", "up_to_time", object{"multi_last": []string{"x.>"}})},
}

const toOut = "Nats-Schedule-Target: x.out"

func (f timeField) tryValue(g *generator, value any) {
	f.try(g, fmt.Sprint(f.name, " = ", value), value)
}

func tryExtremeTime(g *generator) {
	if g.account != "OPEN" {
		return
	}
	f := pick(g, timeFields...)
	f.tryValue(g, pick(g, f.values...))
	g.converge()
}

// TestExtremeTimes tries every value that tryExtremeTime chooses from.
func TestExtremeTimes(t *testing.T) {
	t.Parallel()
	g := &generator{run: newRun(t, "OPEN"), Rand: rand.New(rand.NewPCG(1, 0))}
	g.converge()
	for _, f := range timeFields {
		for _, value := range f.values {
			g.history = nil
			f.tryValue(g, value)
		}
		g.converge()
	}
}

// with returns a copy of an object, which may be nil, with one more field.
func with(o object, name string, value any) object {
	extended := object{}
	maps.Copy(extended, o)
	extended[name] = value
	return extended
}

func inStream(name string) func(*generator, string, any) {
	return func(g *generator, operation string, value any) {
		c := object{"name": scratch, "subjects": []string{"x.>"}, name: value}
		useStream := func() {
			for range 2 {
				r := publishing("x.z", "same", "Nats-Msg-Id: 1")
				r.operation = operation
				g.ask(r)
			}
			g.ask(api(operation, "STREAM.INFO."+scratch, nil))
		}
		if !failed(g.ask(api(operation, "STREAM.CREATE."+scratch, c))) {
			useStream()
			g.ask(api("stream delete", "STREAM.DELETE."+scratch, nil))
		}
		g.withScratch(object{"allow_msg_ttl": true}, func() {
			g.ask(api(operation, "STREAM.UPDATE."+scratch, with(c, "allow_msg_ttl", true)))
			useStream()
		})
	}
}

func inConsumerLimits(g *generator, operation string, value any) {
	g.withScratch(object{"consumer_limits": object{"inactive_threshold": value}}, func() {
		g.ask(scratchConsumerRequest(operation, object{"deliver_subject": "deliver.X"}))
	})
}

// inCopy stores one message before the copy has started, and one afterwards.
func inCopy(g *generator, operation string, value any) {
	g.withScratch(nil, func() {
		g.fillScratch(1)
		g.withScratchCopy(object{"opt_start_time": value}, func() {
			g.awaitContact()
			g.fillScratch(1)
			g.compareCopy(operation, 2)
		})
	})
}

// awaitContact waits until the scratch copy has a consumer. The normalized info does not show that.
func (g *generator) awaitContact() {
	info := []request{api("stream info", "STREAM.INFO."+scratchCopy, nil)}
	for _, target := range g.targets {
		g.eventually(func() error {
			got, err := g.client(target, g.account).exchange(info, false)
			if err == nil && strings.Contains(got[0][0].body, `"active":-1`) {
				return fmt.Errorf("%s: the copy has not started: %s", target.name, got[0][0].body)
			}
			return err
		})
	}
}

func inConsumer(name string, others object) func(*generator, string, any) {
	return func(g *generator, operation string, value any) {
		g.withScratch(nil, func() {
			g.fillScratch(2)
			created := g.ask(scratchConsumerRequest(operation, with(others, name, value)))
			plainPull := others == nil && name != "pause_until"
			if plainPull && !failed(created) {
				g.pullScratch(1)
			}
		})
	}
}

func inBackoff(g *generator, operation string, value any) {
	inConsumer("backoff", nil)(g, operation, pick(g, []any{value}, []any{time.Hour, value}))
}

// withScratchConsumer calls use while the scratch consumer has one message to deliver.
func (g *generator) withScratchConsumer(use func()) {
	g.withScratch(nil, func() {
		g.fillScratch(1)
		g.ask(scratchConsumerRequest("consumer create", nil))
		use()
	})
}

func inPause(g *generator, operation string, value any) {
	g.withScratchConsumer(func() {
		g.ask(api(operation, "CONSUMER.PAUSE."+scratchConsumer, object{"pause_until": value}))
		g.ask(api(operation, "CONSUMER.INFO."+scratchConsumer, nil))
	})
}

func inPull(name string, others object) func(*generator, string, any) {
	return func(g *generator, operation string, value any) {
		g.withScratchConsumer(func() {
			r := pull(scratchConsumer, with(with(others, name, value), "batch", 1))
			r.operation = operation
			g.ask(r)
		})
	}
}

func inNak(g *generator, operation string, value any) {
	g.withScratchConsumer(func() {
		nak := fmt.Sprintf(`-NAK {"delay":%d}`, value)
		g.ask(request{operation: operation, subject: g.pullScratch(1)[0], body: nak})
		r := pull(scratchConsumer, object{"batch": 1, "no_wait": value == int64(math.MaxInt64)})
		r.operation = operation
		g.ask(r)
	})
}

var allowsTimers = object{"allow_msg_ttl": true, "allow_msg_schedules": true}

// inHeader is for a value that is refused, or takes effect after the run.
func inHeader(format string, others ...string) func(*generator, string, any) {
	return func(g *generator, operation string, value any) {
		g.withScratch(allowsTimers, func() {
			r := publishing("x.z", "body", append([]string{fmt.Sprintf(format, value)}, others...)...)
			r.operation = operation
			g.ask(r)
		})
	}
}

func inOverdueSchedule(g *generator, operation string, value any) {
	g.withScratch(allowsTimers, func() {
		r := publishing("x.z", "body", fmt.Sprint("Nats-Schedule: @at ", value), toOut)
		r.operation = operation
		g.ask(r)
		if !strings.HasPrefix(value.(string), "0001-") && !strings.HasPrefix(value.(string), "1600-") {
			g.awaitRemoval(scratch, 1)
			g.ask(api(operation, "STREAM.MSG.GET."+scratch, object{"seq": 2}))
		}
	})
}

func inGet(endpoint, name string, others object) func(*generator, string, any) {
	return func(g *generator, operation string, value any) {
		g.withScratch(object{"allow_direct": true}, func() {
			g.fillScratch(2)
			r := api(operation, endpoint+scratch, with(others, name, value))
			if others != nil {
				r.complete = endsWithStatus
			}
			g.ask(r)
		})
	}
}
