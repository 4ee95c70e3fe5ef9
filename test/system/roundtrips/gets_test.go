//go:build integration

package roundtrips

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestLoneGetsFromASlowStoreAreNoOutage(t *testing.T) {
	for local, allowed := range map[bool]int64{false: 0, true: 1} { // a local store must first prove slow
		vnet.Test(t, func(t *testing.T) {
			s := start(t, &distantDriver{local: local})
			s.fill(100, "")
			for i := range 50 {
				s.call(getKey(2 * i))
			}
			if abandoned := s.driver.abandoned.Load(); abandoned > allowed {
				t.Errorf("the server has abandoned %d reads, want at most %d", abandoned, allowed)
			}
		})
	}
}

func TestAKeyThatKeepsChangingCanBeRead(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := start(t, new(distantDriver))
		s.fill(1, `, "max_msgs_per_subject": 1`)
		publisher := s.server.Connect()
		go func() {
			for range 2000 {
				_ = publisher.Publish(key(0), []byte("new"))
				time.Sleep(time.Millisecond)
			}
		}()
		time.Sleep(roundTrip)
		began := time.Now()
		s.burst(50, func(int) *nats.Msg { return getKey(0) })
		s.call(api("STREAM.MSG.GET.S", `{"last_by_subj": %q}`, key(0)))
		if trips := int(time.Since(began) / roundTrip); trips > slack {
			t.Errorf("the gets have taken %d round trips", trips)
		}
		time.Sleep(2 * time.Second)
	})
}

// overwrite creates S with one message for each key, and overwrites them with rising numbers until stop is called.
func (s *site) overwrite(keys int) (stop func()) {
	s.fill(keys, `, "max_msgs_per_subject": 1`)
	publisher := s.server.Connect()
	var stopped atomic.Bool
	var done sync.WaitGroup
	done.Go(func() {
		r := rand.New(rand.NewPCG(1, 0))
		for i := keys; !stopped.Load(); i++ {
			_ = publisher.Publish(key(r.IntN(keys)), []byte(strconv.Itoa(i)))
			time.Sleep(2 * time.Millisecond)
		}
	})
	return func() {
		stopped.Store(true)
		done.Wait()
	}
}

func TestAnOlderValueNeverFollowsANewerOne(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const keys, gets = 8, 1000
		s := start(t, new(distantDriver))
		defer s.overwrite(keys)()
		r := rand.New(rand.NewPCG(2, 0))
		newest := make(map[string]int)
		for _, m := range s.burst(gets, func(int) *nats.Msg {
			time.Sleep(3 * time.Millisecond)
			return getKey(r.IntN(keys))
		}) {
			value, err := strconv.Atoi(string(m.Data))
			s.check(err)
			name := m.Header.Get("Nats-Subject")
			if value < newest[name] {
				t.Fatalf("%s: got %d after %d", name, value, newest[name])
			}
			newest[name] = value
		}
	})
}

func TestMultiLastIncludesKeysThatKeepChanging(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const keys = 8
		s := start(t, new(distantDriver))
		defer s.overwrite(keys)()
		for range 20 {
			first := s.call(api("DIRECT.GET.S", `{"multi_last": ["S.>"]}`))
			if pending := first.Header.Get("Nats-Num-Pending"); pending != strconv.Itoa(keys-1) {
				t.Fatalf("%s keys follow the first, want %d", pending, keys-1)
			}
		}
	})
}

// Bursts of gets between changes give the same responses, in the same order, as from the file store.
func TestGetsMatchThoseOfTheFileStore(t *testing.T) {
	for seed := range uint64(4) {
		var transcripts [2][]string
		for i, store := range []string{"near", "far"} {
			vnet.Test(t, func(t *testing.T) { transcripts[i] = randomGets(start(t, new(distantDriver)), store, seed) })
		}
		near, far := transcripts[0], transcripts[1]
		for i := range min(len(near), len(far)) {
			if near[i] != far[i] {
				t.Fatalf("seed %d, response %d: got %s, want %s", seed, i, far[i], near[i])
			}
		}
		if len(near) == 0 || len(near) != len(far) {
			t.Fatalf("seed %d: %d responses, want %d", seed, len(far), len(near))
		}
	}
}

func randomGets(s *site, store string, seed uint64) (transcript []string) {
	const keys = 60
	r := rand.New(rand.NewPCG(seed, 0))
	s.fill(keys, fmt.Sprintf(`, "max_msgs_per_subject": 2, "metadata": {"trellis.store": %q}`, store))
	walked := 0
	get := func(int) *nats.Msg {
		time.Sleep(time.Duration(r.IntN(8)/7) * time.Millisecond)
		switch r.IntN(12) {
		case 0:
			return api("DIRECT.GET.S", `{"seq": %d, "batch": 9}`, 1+r.IntN(2*keys))
		case 1:
			return api("DIRECT.GET.S", `{"multi_last": ["S.%d.*"]}`, r.IntN(5))
		case 2:
			return api("DIRECT.GET.S", `{"seq": %d, "next_by_subj": "S.1.*"}`, 1+r.IntN(2*keys))
		case 3:
			return api("DIRECT.GET.S", "malformed")
		case 4, 5, 6:
			walked++
			return api("DIRECT.GET.S", `{"seq": %d}`, walked)
		}
		return getKey(r.IntN(keys + 5))
	}
	for round := range 12 {
		s.burst(6, func(int) *nats.Msg {
			padding := strings.Repeat(" ", r.IntN(2)*int(seed%2)*300_000)
			return message(key(r.IntN(keys)), strconv.Itoa(round)+padding)
		})
		s.call(api("STREAM.PURGE.S", `{"filter": %q}`, key(walked+2)))
		sub := s.send(40, get)
		for m, err := sub.NextMsg(time.Second); err == nil; m, err = sub.NextMsg(time.Second) {
			m.Header.Del("Nats-Time-Stamp")
			transcript = append(transcript, fmt.Sprintf("%v %.5q %d", m.Header, m.Data, len(m.Data)))
		}
	}
	return transcript
}
