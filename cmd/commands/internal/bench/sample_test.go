package bench

import (
	"strings"
	"testing"
	"time"
)

// samples are those of two subscribers and one publisher.
func samples() []sample {
	began := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	a := &meter{sample: sample{role: "sub", client: 1, began: began, ended: began.Add(time.Second)}, bar: newProgress(nil, false)}
	b := &meter{sample: sample{role: "sub", client: 2, began: began.Add(time.Second), ended: began.Add(2 * time.Second)}, bar: a.bar}
	for i := range 100 {
		a.count(1, 10)
		a.latency(time.Duration(i+1) * time.Microsecond)
		b.count(2, 20)
		b.latency(time.Duration(i+1) * time.Millisecond)
	}
	b.latency(time.Hour)    // beyond what is told apart
	b.latency(-time.Second) // a clock that was set
	return []sample{a.sample, b.sample, {role: "pub", client: 1, messages: 4, began: began, ended: began}}
}

func TestTotals(t *testing.T) {
	all := totals(samples())
	if len(all) != 2 || all[0].role != "sub" || all[1].role != "pub" {
		t.Fatalf("got %v", all)
	}
	sub := all[0]
	if sub.client != 0 || sub.messages != 300 || sub.bytes != 3000 || sub.took() != 2*time.Second || sub.messageRate() != 150 {
		t.Errorf("got %+v", sub)
	}
	if n := sub.latencies.TotalCount(); n != 202 || sub.latency(100) < maxLatency*99/100 {
		t.Errorf("%d latencies up to %v", n, sub.latency(100))
	}
	if all[1].latencies != nil || all[1].messageRate() <= 0 {
		t.Errorf("got %+v", all[1])
	}
}

func TestTable(t *testing.T) {
	var text strings.Builder
	if err := printTable(&text, samples()); err != nil {
		t.Fatal(err)
	}
	want := []string{
		"ROLE CLIENT MSGS TIME MSGS/S MIB/S P50 P90 P99 P99.9 MAX",
		"sub 1 100 1s 100 0.00",
		"sub 2 200 1s 200 0.00",
		"sub all 300 2s 150 0.00",
		"pub all 4 0s", // of one client, only the sum
	}
	lines := strings.Split(strings.TrimSpace(text.String()), "\n")
	if len(lines) != len(want) {
		t.Fatalf("got\n%s", text.String())
	}
	for i, line := range lines {
		if got := strings.Join(strings.Fields(line), " "); !strings.HasPrefix(got, want[i]) {
			t.Errorf("line %d: got %q, want %q", i, got, want[i])
		}
	}
}

func TestProgress(t *testing.T) {
	p := newProgress(nil, true)
	p.expect(200)
	p.add(50)
	const want = "[==========                              ]  25%  25 msgs/s"
	if got := p.text(2 * time.Second); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	p.start()
	p.stop()
}
