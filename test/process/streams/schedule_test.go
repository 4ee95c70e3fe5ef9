//go:build integration

package streams

import (
	"strings"
	"testing"
	"time"
)

const (
	past     = "Nats-Schedule: @at 2020-01-01T00:00:00Z"
	later    = "Nats-Schedule: @at 2999-01-01T00:00:00Z"
	toTarget = "Nats-Schedule-Target: out.a"
)

// last returns the last message of a subject, as soon as there is one that holds.
func (c *client) last(t *testing.T, subject string, holds func(header, body string) bool) (header string) {
	t.Helper()
	until(t, "there is a message on "+subject, func() bool {
		m := c.exchange("$JS.API.DIRECT.GET.T."+subject, "")
		header = ""
		for name := range m.Header {
			header += name + ": " + m.Header.Get(name) + "\n"
		}
		return m.Header.Get("Status") == "" && holds(header, string(m.Data))
	})
	return header
}

func is(want string) func(string, string) bool {
	return func(_, body string) bool { return body == want }
}

func TestSchedules(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s, c := startIn(t, dir)
	c.create("T", `"subjects":["in.*","out.*"],"allow_msg_schedules":true,"allow_msg_ttl":true,"allow_direct":true`).has("config/allow_rollup_hdrs", "true")
	t.Run("spec 05 #109 scheduled messages carry schedule headers", func(t *testing.T) {
		c := c.in(t)
		c.stored("in.once", "once", past, toTarget, "Nats-Msg-Id: m", "Mine: kept", "Nats-Schedule-TTL: 5m", "Nats-Schedule-Rollup: sub")
		header := c.last(t, "out.a", is("once"))
		for _, line := range []string{"Mine: kept", "Nats-Scheduler: in.once", "Nats-Schedule-Next: purge", "Nats-TTL: 5m", "Nats-Rollup: sub"} {
			if !contains(header, line) {
				t.Errorf("%q is not in %s", line, header)
			}
		}
		if contains(header, "Nats-Msg-Id") || contains(header, "Nats-Schedule: ") || contains(header, "Target") {
			t.Error(header)
		}
		c.refused("STREAM.MSG.GET.T", `{"last_by_subj":"in.once"}`, 10037, "")
	})
	t.Run("spec 05 #108 message schedules and their errors", func(t *testing.T) {
		c := c.in(t)
		c.stored("in.every", "every", "Nats-Schedule: @every 1s", "Nats-Schedule-Target: out.every")
		next := "Nats-Schedule-Next: " + time.Now().UTC().Format("2006")
		c.last(t, "out.every", func(header, body string) bool { return body == "every" && contains(header, next) })
		c.stored("in.cron", "cron", "Nats-Schedule: * * * * * *", "Nats-Schedule-Target: out.cron", "Nats-Schedule-Time-Zone: Europe/Berlin", "Nats-Schedule-Source: out.src")
		c.last(t, "out.cron", is("cron"))
		c.stored("out.src", "source")
		c.last(t, "out.cron", is("source"))

		c.stored("in.never", "never", later, "Nats-Schedule-Target: out.never")
		c.stored("in.never", "changed", later, "Nats-Schedule-Target: out.never")
		c.done("STREAM.INFO.T", `{"subjects_filter":"in.never"}`).has("state/subjects", `{"in.never":1}`)
		c.stored("out.end", "", "Nats-Schedule-Next: purge", "Nats-Scheduler: in.never")
		c.done("STREAM.INFO.T", `{"subjects_filter":"in.never"}`).has("state/subjects", "")
		c.scheduleErrors()
	})
	s.Kill()
	_, c = startIn(t, dir)
	before := c.done("STREAM.MSG.GET.T", `{"last_by_subj":"out.every"}`).get("message/seq")
	until(t, "schedules go on after a restart", func() bool {
		return c.done("STREAM.MSG.GET.T", `{"last_by_subj":"out.every"}`).get("message/seq") != before
	})
}

// scheduleErrors publishes what is refused.
func (c *client) scheduleErrors() {
	c.Helper()
	c.create("PLAIN", "")
	c.publish("PLAIN", "", past).isError(10188, "message schedules is disabled")
	c.create("MORTAL", `"subjects":["m.*"],"allow_msg_schedules":true`)
	c.publish("m.a", "", later, "Nats-Schedule-Target: m.b", "Nats-Schedule-TTL: 5m").isError(10166, "")
	for _, test := range []struct {
		code    int
		headers string
	}{
		{10189, "Nats-Schedule: @at tomorrow"}, {10189, "Nats-Schedule: @every 500ms"}, {10189, "Nats-Schedule: * * * * *"}, {10189, "Nats-Schedule: 0 0 0 31 2 *"},
		{10189, "Nats-Schedule: @Daily"}, {10189, later + "\nNats-Schedule-Time-Zone: UTC"}, {10189, "Nats-Schedule: CRON_TZ=UTC * * * * * *"},
		{10223, "Nats-Schedule: @daily\nNats-Schedule-Time-Zone: Mars/Base"}, {10223, "Nats-Schedule: @daily\nNats-Schedule-Time-Zone: "},
		{10190, later}, {10190, later + "\nNats-Schedule-Target: in.a"}, {10190, later + "\nNats-Schedule-Target: out.*"}, {10190, later + "\nNats-Schedule-Target: else"},
		{10191, later + "\n" + toTarget + "\nNats-Schedule-TTL: x"}, {10192, later + "\n" + toTarget + "\nNats-Schedule-Rollup: all"},
		{10192, later + "\n" + toTarget + "\nNats-Rollup: all"}, {10203, later + "\n" + toTarget + "\nNats-Schedule-Source: out.a"},
		{10203, later + "\n" + toTarget + "\nNats-Schedule-Source: else"}, {10212, "Nats-Scheduler: in.b"}, {10212, "Nats-Schedule-Next: purge"},
		{10212, "Nats-Schedule-Next: 2999-01-01T00:00:00Z\nNats-Scheduler: in.b"}, {10212, "Nats-Schedule-Next: purge\nNats-Scheduler: in.a"},
		{10212, "Nats-Schedule-Next: purge\nNats-Scheduler: out.src"},
	} {
		c.publish("in.a", "", strings.Split(test.headers, "\n")...).isError(test.code, "")
	}
}

const scheduling = `"subjects":["in.*","out.*"],"allow_msg_schedules":true,"allow_direct":true`

func TestSchedulesThatAreFoundPublishOnlyWhatWasMissed(t *testing.T) {
	t.Parallel()
	c := serve(t)
	c.restore("T", `{"config":{`+scheduling+`}}`, archived(t,
		storedAgo(4*time.Hour, "out.old", "Nats-Scheduler: in.missed", "Nats-Schedule-Next: 2999-01-01T00:00:00Z"),
		storedAgo(210*time.Minute, "in.done", "Nats-Schedule: @every 2h", "Nats-Schedule-Target: out.done"),
		storedAgo(70*time.Minute, "in.missed", "Nats-Schedule: @every 1h", toTarget),
	)).has("error", "")
	c.last(t, "out.a", is(""))
	c.refused("STREAM.MSG.GET.T", `{"last_by_subj":"out.done"}`, 10037, "")
}

func TestScheduleAtTheZeroTimePublishesOnce(t *testing.T) {
	t.Parallel()
	c := serve(t)
	c.create("T", scheduling)
	c.stored("in.a", "x", "Nats-Schedule: @at 0001-01-01T00:00:00Z", toTarget)
	c.last(t, "out.a", is("x"))
	c.done("STREAM.INFO.T", "").has("state/messages", "1")
}

func TestScheduledMessagesAreRenamed(t *testing.T) {
	t.Parallel()
	c := serve(t)
	c.create("T", scheduling+`,"subject_transform":{"src":"out.a","dest":"out.b"}`)
	c.stored("in.a", "x", past, toTarget)
	c.last(t, "out.b", is("x"))
}

func TestScheduleEndsThoughNobodyWantsItsMessage(t *testing.T) {
	t.Parallel()
	c := serve(t)
	c.create("T", scheduling+`,"retention":"interest"`)
	c.done("CONSUMER.CREATE.T.C", `{"stream_name":"T","config":{"durable_name":"C","ack_policy":"explicit","filter_subject":"in.*"}}`)
	c.stored("in.a", "x", past, toTarget)
	c.holds(t, "T", "0")
}

func TestSchedulesAddNothingToASealedStream(t *testing.T) {
	t.Parallel()
	c := serve(t)
	const settings = `"subjects":["s.*"],"allow_msg_schedules":true`
	c.create("S", settings)
	c.create("T", scheduling)
	c.stored("s.in", "x", "Nats-Schedule: @every 1s", "Nats-Schedule-Target: s.out")
	sealed := c.done("STREAM.UPDATE.S", `{"name":"S","sealed":true,`+settings+`}`)
	c.stored("in.a", "x", "Nats-Schedule: @every 2s", toTarget)
	c.last(t, "out.a", is("x"))
	c.done("STREAM.INFO.S", "").has("state/last_seq", sealed.get("state/last_seq"))
}

func TestScheduleSurvivesTheMessagesOfAnother(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s, c := startIn(t, dir)
	c.create("T", scheduling)
	const every, fromSource = "Nats-Schedule: @every 1s", "Nats-Schedule-Source: in.source"
	for _, name := range []string{"kept", "ended"} {
		c.stored("in."+name, "", every, fromSource, "Nats-Schedule-Target: out."+name)
	}
	c.stored("in.ended", "plain")
	for _, name := range []string{"kept", "ended"} {
		c.stored("in.once", "other", past, "Nats-Schedule-Target: in."+name)
		c.last(t, "in."+name, is("other"))
	}
	for _, text := range []string{"before the restart", "after the restart", "a second later"} {
		if text == "after the restart" {
			s.Kill()
			_, c = startIn(t, dir)
		}
		c.stored("in.source", text)
		c.last(t, "out.kept", is(text))
		if got := c.exchange("$JS.API.DIRECT.GET.T.out.ended", ""); len(got.Data) > 0 {
			t.Fatalf("the schedule that had ended has published %q", got.Data)
		}
	}
}

func TestSchedulesThatDeliverToEachOtherBothGoOn(t *testing.T) {
	t.Parallel()
	c := serve(t)
	c.create("T", scheduling)
	const everySecond = "Nats-Schedule: * * * * * *" // so that they are due together
	c.stored("in.a", "", everySecond, "Nats-Schedule-Target: in.b", "Nats-Schedule-Source: out.source")
	c.stored("in.b", "", everySecond, "Nats-Schedule-Target: in.a", "Nats-Schedule-Source: out.source")
	for _, text := range []string{"first", "second"} {
		c.stored("out.source", text)
		c.last(t, "in.a", is(text))
		c.last(t, "in.b", is(text))
	}
}
