package hostservice

import (
	"errors"
	"log/slog"
	"math"
	"strconv"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/sdk/host"
)

var start = time.Unix(1_000_000, 0)

func TestCounterExpiresFromItsCreation(t *testing.T) {
	t.Parallel()
	table := new(counters).of("A", nil)
	for i, want := range []int64{1, 2, 3, 1, 2} {
		got, err := table.increment("n", 1, 3*time.Second, start.Add(time.Duration(i)*time.Second))
		if got != want || err != nil {
			t.Errorf("after %d s: %d, %v, want %d", i, got, err, want)
		}
	}
}

func TestCounterRefusesToOverflow(t *testing.T) {
	t.Parallel()
	table := new(counters).of("A", nil)
	for key, edge := range map[string]int64{"up": math.MaxInt64, "down": math.MinInt64} {
		_, _ = table.increment(key, edge, 0, start)
		if _, err := table.increment(key, edge/2, 0, start); !errors.Is(err, host.ErrLimit) {
			t.Errorf("%s: got %v", key, err)
		}
		if got, _ := table.increment(key, 0, 0, start); got != edge {
			t.Errorf("%s: the counter has changed to %d", key, got)
		}
	}
}

func TestFullCountersRefuseNewKeysUntilSomeExpire(t *testing.T) {
	t.Parallel()
	all := new(counters)
	table := all.of("A", nil)
	var err error
	for n := 0; err == nil; n++ {
		_, err = table.increment(strconv.Itoa(n), 1, time.Minute, start)
	}
	if !errors.Is(err, host.ErrLimit) || table.bytes > maxCounterBytes {
		t.Fatalf("%v at %d bytes", err, table.bytes)
	}
	if got, err := table.increment("0", 1, time.Minute, start); got != 2 {
		t.Errorf("an existing counter: %d, %v", got, err)
	}
	if got, err := all.of("B", nil).increment("new", 1, 0, start); got != 1 {
		t.Errorf("another account: %d, %v", got, err)
	}
	if got, err := table.increment("new", 1, 0, start.Add(time.Minute)); got != 1 || len(table.byKey) != 1 {
		t.Errorf("after the expiry: %d, %v, with %d counters", got, err, len(table.byKey))
	}
}

func TestShadowRunHasNoEffects(t *testing.T) {
	t.Parallel()
	m := NewManager(nil, time.Now, slog.New(slog.DiscardHandler))
	m.Configure(&config.Options{Cluster: new(config.Cluster)})
	grants := &config.Grants{Counters: true, Ask: []string{">"}}
	live, shadow := m.Open("t", grants, false, nil), m.Open("t", grants, true, nil)
	defer live.Close()
	ctx := WithAccount(t.Context(), "A")
	if got, err := shadow.Increment(ctx, "n", 5, 0); got != 5 {
		t.Errorf("the shadow counts %d, %v", got, err)
	}
	if _, err := shadow.Ask(ctx, host.Request{Subject: "svc"}); !errors.Is(err, host.ErrNotGranted) {
		t.Errorf("the shadow's request: %v", err)
	}
	if send, _ := shadow.JoinCluster("topic", nil); send != nil {
		t.Error("the shadow can send to other servers")
	}
	shadow.Close()
	if got, err := live.Increment(ctx, "n", 1, 0); got != 1 {
		t.Errorf("the live version counts %d, %v", got, err)
	}
	if _, err := live.Increment(t.Context(), "n", 1, 0); !errors.Is(err, host.ErrNotGranted) {
		t.Errorf("a call outside a batch: %v", err)
	}
}
