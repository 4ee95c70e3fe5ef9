package observe

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/sdk/transform"
)

func TestLogsKeepTheLatestLinesAndCountTheLost(t *testing.T) {
	t.Parallel()
	var logs Logs
	add := func(from, to int) {
		for n := from; n < to; n++ {
			logs.Add(LogLine{Plugin: "p", Text: fmt.Sprint(n)})
		}
	}
	add(0, 3)
	lines, cursor, lost := logs.After("p", 1)
	if len(lines) != 2 || lines[0].Text != "1" || lost != 0 {
		t.Errorf("lines %v, lost %d", lines, lost)
	}
	add(3, 3+MaxLogLines+7)
	lines, cursor, lost = logs.After("p", cursor)
	if len(lines) != MaxLogLines || lines[0].Text != "10" || lost != 7 {
		t.Errorf("%d lines from %v, lost %d", len(lines), lines[0], lost)
	}
	if lines, _, _ = logs.After("p", cursor); len(lines) > 0 {
		t.Errorf("lines are repeated: %v", lines)
	}
	for n := range maxLoggedNames {
		logs.Add(LogLine{Plugin: fmt.Sprint(n)})
	}
	if logs.Has("p") || !logs.Has("0") {
		t.Error("the plugin that has been silent the longest did not make room")
	}
}

func TestWarningsNameWhatDiffers(t *testing.T) {
	t.Parallel()
	same := Plugin{Name: "transform/same", SHA256: "aa"}
	r := Response{Servers: []Report{
		{Server: "n1", Plugins: []Plugin{same, {Name: "transform/t", Version: "1.0", SHA256: "bb"}}},
		{Server: "n2", Plugins: []Plugin{same, {Name: "transform/t", Deployed: 2}}},
		{Server: "n3", Plugins: []Plugin{same}},
		{Server: "n4", Error: "offline"},
	}}
	want := []string{
		"server n4: offline",
		"transform/t differs between servers: 1.0 sha256:bb on n1; deployed version 2 on n2; missing on n3",
	}
	if got := r.Warnings(); !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}

func TestMergedReportKeepsFewDistinctExamplesOfEachKind(t *testing.T) {
	t.Parallel()
	report := func(subjects ...string) *ShadowReport {
		r := &ShadowReport{Equal: 1, Failed: 2, Different: 1, Examples: []Sample{{Result: Result{Verdict: "dropped"}}}}
		for _, subject := range subjects {
			failure := Result{Verdict: Failed, Reason: "trapped"}
			r.Examples = append(r.Examples, Sample{Input: Message{Subject: subject}, Result: failure})
		}
		return r
	}
	var total ShadowReport
	total.Merge("n1", report("a", "b"))
	total.Merge("n2", report("c", "d"))
	if total.Compared() != 8 || len(total.Examples) != MaxExamples+1 || total.Examples[3].Server != "n2" {
		t.Errorf("%+v", total)
	}
	total.Withhold(func(s *Sample) bool { return s.Result.Verdict != Failed })
	if err := total.Check(0); total.Withheld != MaxExamples || err == nil || strings.Contains(err.Error(), "trapped") {
		t.Errorf("%d withheld, error %v", total.Withheld, err)
	}
}

func TestClientDataIsPrintedOnOneLineAndCut(t *testing.T) {
	t.Parallel()
	m := NewMessage(transform.Message{
		Subject: []byte("a"), Header: []byte("NATS/1.0\r\nK: v\r\n\r\n"),
		Payload: []byte("\x1b[2J\n\xff" + strings.Repeat("x", 2000)),
	})
	got := m.String()
	if !strings.HasPrefix(got, `a header "K: v" "\x1b[2J\n\xffxx`) || !strings.HasSuffix(got, `x"... (2006 bytes)`) {
		t.Errorf("got %s", got)
	}
}
