//go:build integration

package streams

import (
	"fmt"
	"strings"
	"testing"
)

// numbered returns n elements of a JSON array, made of a format and their numbers.
func numbered(format string, n int) string {
	elements := make([]string, n)
	for i := range elements {
		elements[i] = fmt.Sprintf(format, i)
	}
	return strings.Join(elements, ",")
}

func TestRequestsOutOfRangeAreRefusedAndTheStreamGoesOn(t *testing.T) {
	t.Parallel()
	const (
		highest   = "18446744073709551615"
		year10000 = `"9999-12-31T23:59:59-01:00"`
	)
	consumer := func(name, settings string) string {
		return `{"stream_name":"S","config":{"durable_name":"` + name + `","ack_policy":"explicit",` + settings + `}}`
	}
	filters := `"filter_subjects":[` + numbered(`"s.%d"`, 50_000) + `]`
	tag := func(size int) string { return `"placement":{"tags":["` + strings.Repeat("x", size) + `"]}` }
	for name, r := range map[string]struct{ subject, body, cause string }{
		"filters":        {"CONSUMER.CREATE.S.N", consumer("N", filters), "the maximum is 1048576"},
		"updated filter": {"CONSUMER.CREATE.S.C", consumer("C", filters), "the maximum is 1048576"},
		"start time": {
			"CONSUMER.CREATE.S.N", consumer("N", `"deliver_policy":"by_start_time","opt_start_time":`+year10000), "year",
		},
		"pause":          {"CONSUMER.PAUSE.S.C", `{"pause_until":` + year10000 + `}`, "year"},
		"reset":          {"CONSUMER.RESET.S.C", `{"seq":` + highest + `}`, "sequence " + highest},
		"purge":          {"STREAM.PURGE.S", `{"seq":` + highest + `}`, "sequence " + highest},
		"first sequence": {"STREAM.CREATE.N", `{"name":"N","first_seq":` + highest + `}`, "sequence " + highest},
		"stream":         {"STREAM.CREATE.N", `{"name":"N",` + tag(900_000) + `}`, "the maximum is 1048576"},
		"updated stream": {"STREAM.UPDATE.S", `{"name":"S","subjects":["s.*"],` + tag(786_000) + `}`, "is 1048576"},
		"time zone": {
			"STREAM.CREATE.N", `{"name":"N","mirror":{"name":"S","opt_start_time":"2020-01-01T00:00:00+24:00"}}`, "zone",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := serve(t)
			c.create("S", `"subjects":["s.*"]`)
			c.consumer("S", "C", "")
			c.stored("s.a", "first")
			text := c.call(r.subject, r.body).get("error/description")
			if !contains(text, "out of range") || !contains(text, r.cause) {
				t.Errorf("the error is %q", text)
			}
			c.stored("s.a", "second")
			if got := string(c.next("S", "C", "+ACK").Data); got != "first" {
				t.Errorf("the consumer delivers %q", got)
			}
		})
	}
}

func TestConsumerWithTheHighestStartSequenceSurvivesARestart(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s, c := startIn(t, dir)
	c.create("S", "")
	c.consumer("S", "C", `,"deliver_policy":"by_start_sequence","opt_start_seq":18446744073709551615`)
	s.Stop()
	_, c = startIn(t, dir)
	c.stored("S", "")
	c.done("CONSUMER.INFO.S.C", "").has("num_pending", "0")
}

func TestStartTimesBeyondUnixNanosecondsAreOrdered(t *testing.T) {
	t.Parallel()
	c := serve(t)
	c.create("S", "")
	c.stored("S", "")
	for year, pending := range map[string]string{"1500": "1", "1600": "1", "2300": "0", "2500": "0"} {
		c.consumer("S", year, `,"deliver_policy":"by_start_time","opt_start_time":"`+year+`-01-01T00:00:00Z"`)
		c.done("CONSUMER.INFO.S."+year, "").has("num_pending", pending)
	}
}
