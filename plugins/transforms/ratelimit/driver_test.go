package ratelimit

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/conformance/transformtest"
	"github.com/trellismq/trellis/sdk/transform"
)

func TestConformance(t *testing.T) {
	transformtest.Run(t, transformtest.Suite{
		Driver: Driver{}, Settings: `{"rate": 1000, "unit": "bytes"}`,
		Invalid: map[string]string{
			"no rate": `{}`, "zero": `{"rate": 0}`, "negative burst": `{"rate": 1, "burst": -1}`,
			"unknown key": `{"rate": 1, "per": "planet"}`, "unknown unit": `{"rate": 1, "unit": "bits"}`,
			"no interval": `{"rate": 1, "interval": "0s"}`, "too many keys": `{"rate": 1, "max_keys": 2000000}`,
		},
		Cases: []transformtest.Case{
			{
				Name: "within", Message: transform.Message{Subject: []byte("a")},
				Want: []transformtest.Want{{Verdict: transform.Unchanged}},
			},
			{
				Name: "above the burst", Message: transform.Message{Subject: []byte("a"), Payload: make([]byte, 1001)},
				Want: []transformtest.Want{{Verdict: transform.Rejected, Reason: "1001 bytes are more than the burst"}},
			},
		},
	})
}

// offer passes n messages of a size on a subject to a limiter, and returns how many it admits.
func offer(t *testing.T, l transform.Transformer, subject string, n, size int) (admitted int) {
	batch := &transform.Batch{Account: "A", Publisher: &transform.Identity{User: "ann", Account: "A"}}
	m := transform.Message{Subject: []byte(subject), Payload: make([]byte, size)}
	for range n {
		batch.Messages = append(batch.Messages, m)
	}
	var answer transform.Answer
	if err := l.Transform(t.Context(), batch, &answer); err != nil {
		t.Fatal(err)
	}
	for i := range n {
		if answer.Result(i, 0).Verdict == transform.Unchanged {
			admitted++
		}
	}
	return admitted
}

func TestOneServerAdmitsExactlyTheBurstAndTheRate(t *testing.T) {
	t.Parallel()
	for settings, want := range map[string]int{
		`{"rate": 100}`: 1100, `{"rate": 100, "burst": 5}`: 1005, `{"rate": 7, "interval": "2s"}`: 42,
		`{"rate": "1KB", "unit": "bytes"}`: 11 * 1024 / 16, `{"rate": 100, "action": "drop"}`: 1100,
	} {
		l, h := transformtest.Open(t, Driver{}, settings)
		start, got := time.Now(), 0
		for ms := range 10_001 {
			h.SetNow(start.Add(time.Duration(ms) * time.Millisecond))
			got += offer(t, l, "a", max(1, 200-200*ms), 16)
		}
		if got != want {
			t.Errorf("%s: %d messages in 10 s, want %d", settings, got, want)
		}
	}
}

func TestFloodOfKeysNeitherGrowsTheTableNorFreesALimitedKey(t *testing.T) {
	t.Parallel()
	l, h := transformtest.Open(t, Driver{}, `{"per": "subject", "rate": 1, "max_keys": 100}`)
	start := time.Now()
	h.SetNow(start)
	hot := 0
	for i := range 5000 {
		if offer(t, l, fmt.Sprint(strings.Repeat("x", i%300), i), 1, 0) != 1 {
			t.Fatalf("the new key %d was refused", i)
		}
		if i%50 == 0 {
			hot += offer(t, l, "hot", 1, 0)
		}
	}
	buckets := l.(*limiter).buckets.byKey
	if hot != 1 || len(buckets) != 100 {
		t.Errorf("%d messages of the hot key and %d buckets, want 1 and 100", hot, len(buckets))
	}
	for key := range buckets {
		if len(key) > maxKeySize {
			t.Errorf("a key of %d bytes is kept", len(key))
		}
	}
}

// member is the host of one server in a simulated cluster, whose reports take a delay to arrive.
type member struct {
	conformance.Host
	name    string
	members *[]*member
	delay   time.Duration
	receive func(string, []byte)
	joined  chan struct{} // closed when all members have joined
}

func (m *member) JoinCluster(_ string, receive func(string, []byte)) (func([]byte), int) {
	m.receive = receive
	return func(data []byte) {
		<-m.joined
		for _, other := range *m.members {
			if other != m {
				time.AfterFunc(m.delay, func() { other.receive(m.name, data) })
			}
		}
	}, 200
}

// startCluster opens the limiters of n servers, whose reports are out of phase, and lets them find each other.
func startCluster(t *testing.T, n int, delay time.Duration, text string) (limiters []transform.Transformer) {
	settings, err := conformance.Settings(t, table, text)
	if err != nil {
		t.Fatal(err)
	}
	var members []*member
	joined := make(chan struct{})
	for i := range n {
		m := &member{name: fmt.Sprint(i), members: &members, delay: delay, joined: joined}
		members = append(members, m)
		l, err := Driver{}.Open(t.Context(), settings, m)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = l.Close(t.Context()) })
		limiters = append(limiters, l)
		time.Sleep(reportInterval / time.Duration(n))
	}
	close(joined)
	time.Sleep(2 * heartbeatInterval)
	return limiters
}

func TestClusterStaysWithinHalfOfTheLimit(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ servers, loaded, rate, burst int }{
		{3, 3, 100, 100}, {3, 1, 100, 100}, {5, 5, 100, 100}, {9, 9, 100, 100}, {9, 1, 100, 100},
		{3, 3, 10, 1000}, {3, 1, 10, 1000}, {3, 3, 1, 1}, {3, 3, 100, 10}, {3, 1, 100, 10},
	} {
		for _, delay := range []time.Duration{time.Millisecond, 50 * time.Millisecond} {
			synctest.Test(t, func(t *testing.T) {
				settings := fmt.Sprintf(`{"rate": %d, "burst": %d}`, c.rate, c.burst)
				limiters := startCluster(t, c.servers, delay, settings)
				for period, allowed := range []int{c.burst + 10*c.rate, 10 * c.rate} {
					got := 0
					for range 200 {
						for _, l := range limiters[:c.loaded] {
							got += offer(t, l, "a", max(c.burst/4, 20), 0)
						}
						time.Sleep(window / 200)
					}
					inDebt := period > 0 && c.burst > 10*c.rate // the first period's excess is still being repaid
					if 2*got > 3*allowed || 2*got < allowed && !inDebt {
						t.Errorf("%+v, delay %v, period %d: %d messages, want about %d", c, delay, period, got, allowed)
					}
				}
			})
		}
	}
}

func TestClusterAdmitsAllTrafficBelowTheLimit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		limiters := startCluster(t, 3, time.Millisecond, `{"per": "subject", "rate": 100}`)
		for i := range 400 {
			for key := range 10 { // more than one report holds
				if offer(t, limiters[i%3], fmt.Sprint("a.subject.of.some.length.", key), 2, 0) != 2 {
					t.Fatalf("refused after %d rounds", i)
				}
			}
			time.Sleep(25 * time.Millisecond)
		}
	})
}

func TestReportsDecodeToWhatWasEncoded(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		var data []byte
		var want, got []string
		for range random.IntN(5) {
			key, used := strings.Repeat("k", random.IntN(maxKeySize+1)), random.Uint64()>>random.IntN(64)
			data = appendUsage(data, key, used)
			want = append(want, fmt.Sprint(key, used))
		}
		for key, used := range usages(data) {
			got = append(got, fmt.Sprint(string(key), used))
		}
		if fmt.Sprint(got) != fmt.Sprint(want) {
			t.Fatalf("got %v, want %v", got, want)
		}
	}
}

func FuzzReport(f *testing.F) {
	f.Add(appendUsage(appendUsage(nil, "a", 1), "b", 1<<40))
	f.Add([]byte{200, 1})
	f.Fuzz(func(t *testing.T, data []byte) {
		var again []byte
		for key, used := range usages(data) {
			again = appendUsage(again, string(key), used)
		}
		if len(again) > len(data) {
			t.Errorf("%x decodes to more than it holds: %x", data, again)
		}
	})
}
