//go:build integration

package mesh

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// burst is more than the queue and the socket of its reader hold.
type burst struct {
	path             string
	size, publishers int
}

// forEachBurst runs a test on every path, with sizes from 128 B to 512 KiB, and one publisher or four.
func forEachBurst(t *testing.T, seed uint64, test func(*testing.T, burst)) {
	random := rand.New(rand.NewPCG(seed, 1))
	for _, path := range burstPaths {
		for range testsize.Pick(1, 12) {
			b := burst{path, int(math.Exp2(7 + 12*random.Float64())), 1 + 3*random.IntN(2)}
			t.Run(fmt.Sprintf("%s %d:1 %d B", b.path, b.publishers, b.size), func(t *testing.T) {
				vnet.Test(t, func(t *testing.T) { test(t, b) })
			})
		}
	}
}

func (b burst) crossesServers() bool { return b.path == "route" || b.path == "leaf" }

// maxPending leaves room above the high-water mark for two messages of each publisher.
func (b burst) maxPending() int { return max(2<<20, 8*b.publishers*b.size) }

// stalledRate is the rate, in bytes per second, to which nats-server slows the publishers: each by 2 ms for a message,
// but at most 10 ms for a read. It slows no other server; for those, this is the rate with our largest reads.
func (b burst) stalledRate() float64 {
	read, sources := 64<<10, b.publishers
	switch {
	case b.path == "TLS":
		read = 16 << 10
	case b.crossesServers():
		read, sources = 1<<20, 1
	}
	return float64(sources) * max(float64(b.size)/0.002, float64(read)/0.010)
}

// publish starts the publishers. Each ends with a message "THE END".
func (b burst) publish(s *burstSite) {
	messages := (3*b.maxPending() + vnet.BufferSize) / b.publishers / b.size
	frames := bytes.Repeat([]byte(s.encode("burst", strings.Repeat("x", b.size))), messages)
	frames = append(frames, s.encode("burst", "THE END")...)
	var publishers []net.Conn
	for range b.publishers {
		publishers = append(publishers, s.connect(s.from, "shop"))
	}
	for _, c := range publishers {
		go func() { _, _ = c.Write(frames) }() // the reader notices a failure
	}
}

// read takes payload at a steady rate, in bytes per second, until each publisher has ended.
func (b burst) read(c net.Conn, rate float64) error {
	const end = "THE END"
	buf := make([]byte, 64<<10)
	for ended, carried := 0, 0; ended < b.publishers; {
		n, err := c.Read(buf[carried:])
		if err != nil {
			return err
		}
		got := buf[:carried+n]
		payload := bytes.Count(got[carried:], []byte("x"))
		ended += bytes.Count(got, []byte(end))
		carried = copy(buf, got[max(len(got)-len(end)+1, 0):])
		time.Sleep(time.Duration(float64(payload) / rate * float64(time.Second)))
	}
	return nil
}

func TestSteadyReaderSurvivesABurst(t *testing.T) {
	forEachBurst(t, 1, func(t *testing.T, b burst) {
		s := startBurstSite(t, b.path, b.maxPending())
		reader := s.subscribe("desk", "burst")
		b.publish(s)
		err := b.read(reader, b.stalledRate())
		if err != nil {
			t.Errorf("reading at %.1f MB/s: %v", b.stalledRate()/1e6, err)
		}
	})
}

func TestSlowerReaderIsCutOffAndDelaysNoOtherPublisher(t *testing.T) {
	forEachBurst(t, 2, func(t *testing.T, b burst) {
		s := startBurstSite(t, b.path, b.maxPending())
		reader, other := s.subscribe("desk", "burst"), s.subscribe("shop", "other")
		roundTrip := func() time.Duration {
			began := time.Now()
			s.exchange(other, s.encode("other", "echo"), "echo")
			return time.Since(began)
		}
		vnet.EndHandshakes()
		usual := roundTrip()
		// The pauses before the first stall would save a fast reader. A client waits for 7 MB/s, but a server must not.
		rate := min(b.stalledRate()/3, 7e6)
		b.publish(s)
		result := make(chan error, 1)
		go func() { result <- b.read(reader, rate) }()
		for len(result) == 0 {
			took := roundTrip()
			if took > usual {
				t.Fatalf("another publisher's round trip took %v instead of %v", took, usual)
			}
			time.Sleep(20 * time.Millisecond)
		}
		if <-result == nil {
			t.Fatalf("the publishers waited for a reader at %.1f MB/s", rate/1e6)
		}
		s.to.Log.Await("Slow Consumer Detected")
	})
}

// The write deadline is 10 seconds, and each reader takes at least twice as long for its backlog.
func TestWriteDeadlineAppliesToEachBatch(t *testing.T) {
	for _, test := range []struct {
		size int
		rate float64
		kept bool
	}{
		{size: 128, rate: 60e3, kept: true},
		{size: 1 << 10, rate: 320e3, kept: true},
		{size: 1 << 10, rate: 200e3},
		{size: 2 << 10, rate: 250e3},
		{size: 128, rate: 20e3},
		{size: 64 << 10, rate: 250e3},
	} {
		t.Run(fmt.Sprintf("%d B at %.0f kB a second", test.size, test.rate/1e3), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				b := burst{"plain", test.size, 1}
				s := startBurstSite(t, b.path, 64<<20)
				reader := s.subscribe("desk", "burst")
				if err := reader.SetDeadline(time.Time{}); err != nil {
					t.Fatal(err)
				}
				b.publish(s)
				err := b.read(reader, test.rate)
				if (err == nil) != test.kept {
					t.Fatalf("reading ended with %v, want kept = %t", err, test.kept)
				}
				if !test.kept {
					s.to.Log.Await("WriteDeadline of 10s exceeded")
				}
			})
		})
	}
}

// The kernel reports room in large steps, so the server sees nothing of a slow reader for a while.
func TestReaderIsKeptBetweenItsReads(t *testing.T) {
	for _, readsFirst := range []bool{false, true} {
		t.Run(fmt.Sprint("has read before: ", readsFirst), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				b := burst{"TLS", 1 << 10, 1}
				s := startBurstSite(t, b.path, 4<<20)
				reader := s.subscribe("desk", "burst")
				if readsFirst {
					frame := s.encode("burst", strings.Repeat("y", b.size))
					backlog := strings.Repeat(frame, vnet.BufferSize/b.size+2000)
					_, writeErr := io.WriteString(s.connect(s.from, "shop"), backlog)
					time.Sleep(2 * time.Second)
					_, readErr := io.CopyN(io.Discard, reader, 1<<20)
					if err := errors.Join(writeErr, readErr); err != nil {
						t.Fatal(err)
					}
					time.Sleep(50 * time.Millisecond)
				}
				b.publish(s)
				time.Sleep(450 * time.Millisecond)
				if err := b.read(reader, 5e6); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// discardSteadily reads at a steady rate, in bytes per second, until the connection ends.
func discardSteadily(c net.Conn, rate float64) {
	buf := make([]byte, 64<<10)
	for err := c.SetDeadline(time.Time{}); err == nil; {
		var n int
		n, err = c.Read(buf)
		time.Sleep(time.Duration(float64(n) / rate * float64(time.Second)))
	}
}

// publishAndFlush returns how long the server takes to confirm some frames.
func (s *burstSite) publishAndFlush(c net.Conn, frames string) time.Duration {
	ping, pong := "PING\r\n", "PONG"
	if s.path == "MQTT" {
		ping, pong = "\xc0\x00", "\xd0\x00"
	}
	began := time.Now()
	s.exchange(c, frames+ping, pong)
	return time.Since(began)
}

// Each reader is left above its high-water mark. The publisher sends about as much as they read, so no queue overflows.
func TestReadersThatStayFarBehindStopSlowingAWaitingPublisher(t *testing.T) {
	const deadline = 10 * time.Second
	random := rand.New(rand.NewPCG(3, 1))
	for _, path := range []string{"plain", "TLS", "WebSocket", "MQTT"} {
		for i := range testsize.Pick(2, 12) {
			size := int(math.Exp2(8 + 4*random.Float64()))
			readers, rate := 1+random.IntN(3), 2e5*math.Exp2(3*random.Float64())
			maxPending := 32 << 20
			if i%2 == 1 {
				maxPending = int(8 * rate) // so that no byte waits as long as the deadline
			}
			backlog := maxPending*7/8 + vnet.BufferSize
			name := fmt.Sprintf("%s 1:%d %d B at %.0f kB a second, limit %d", path, readers, size, rate/1e3, maxPending)
			t.Run(name, func(t *testing.T) {
				vnet.Test(t, func(t *testing.T) {
					s := startBurstSite(t, path, maxPending)
					frame, publisher := s.encode("burst", strings.Repeat("x", size)), s.connect(s.from, "shop")
					for range readers {
						go discardSteadily(s.subscribe("desk", "burst"), rate)
					}
					vnet.EndHandshakes()
					free := s.publishAndFlush(publisher, frame)
					s.publishAndFlush(publisher, strings.Repeat(frame, backlog/len(frame)))
					if s.publishAndFlush(publisher, frame) <= free {
						t.Fatal("the burst has left no reader congested")
					}
					const interval = 100 * time.Millisecond
					frames := strings.Repeat(frame, int(rate*interval.Seconds())/len(frame)+1)
					for end := time.Now(); time.Since(end) < 3*deadline; {
						took, since := s.publishAndFlush(publisher, frames), time.Since(end)
						if since > deadline+time.Second && took > free {
							t.Fatalf("%v after the burst, a flush takes %v instead of %v", since, took, free)
						}
						time.Sleep(interval - took)
					}
				})
			})
		}
	}
}

// nats-server stalls a publisher for 2 ms for each message and congested reader, and at most 10 ms for a read. That
// saves a reader that is three times as fast as the stalled publisher, however far behind it is.
func TestReadersFarBehindStayIfStallsCanSaveThem(t *testing.T) {
	const maxPending = 32 << 20
	random := rand.New(rand.NewPCG(4, 1))
	for _, path := range []string{"plain", "TLS", "WebSocket"} {
		for range testsize.Pick(1, 12) {
			size, readers, perFlush := 600+random.IntN(400), 1+random.IntN(3), 3+random.IntN(3)
			stall := min(time.Duration(2*perFlush*readers), 10) * time.Millisecond
			rate := 3 * float64(size*perFlush) / stall.Seconds()
			t.Run(fmt.Sprintf("%s 1:%d %d x %d B", path, readers, perFlush, size), func(t *testing.T) {
				vnet.Test(t, func(t *testing.T) {
					s := startBurstSite(t, path, maxPending)
					frame, publisher := s.encode("burst", strings.Repeat("x", size)), s.connect(s.from, "shop")
					var closed atomic.Int32
					for range readers {
						reader := s.subscribe("desk", "burst")
						go func() {
							discardSteadily(reader, rate)
							closed.Add(1)
						}()
					}
					vnet.EndHandshakes()
					s.publishAndFlush(publisher, strings.Repeat(frame, (maxPending*3/4+vnet.BufferSize)/len(frame)))
					frames := strings.Repeat(frame, perFlush)
					for end := time.Now(); time.Since(end) < 25*time.Second; {
						s.publishAndFlush(publisher, frames)
					}
					time.Sleep(10 * time.Second) // for a closed reader to reach the end of its socket
					if closed.Load() > 0 {
						t.Errorf("%d readers at %.0f kB a second were closed", closed.Load(), rate/1e3)
					}
				})
			})
		}
	}
}
