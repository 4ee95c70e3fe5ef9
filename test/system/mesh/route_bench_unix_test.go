//go:build integration && unix

package mesh

import (
	"bytes"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/wire"
)

func cpuTime() time.Duration {
	var u syscall.Rusage
	syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// BenchmarkHop measures one server between a sender and a receiver, each of which is a client or a route. An operation
// is 1,000 messages of 128 bytes. The CPU time includes the benchmark's own writing and reading.
func BenchmarkHop(b *testing.B) {
	const batch, inFlight = 1000, 8
	payload := strings.Repeat("x", 128)
	for _, hop := range []struct{ name, subscribe, send string }{
		{"client to client", "SUB bench 1", "PUB bench"},
		{"client to route", "RS+ $G bench", "PUB bench"},
		{"route to client", "SUB bench 1", "RMSG $G bench"},
		{"client to client queue", "SUB bench q 1", "PUB bench"},
		{"client to route queue", "RS+ $G bench q 1", "PUB bench"},
		{"route to client queue", "SUB bench q 1", "RMSG $G bench | q"},
	} {
		b.Run(hop.name, func(b *testing.B) {
			s := testcluster.Start(b, testcluster.Options{}).Add(settings{Config: quiet + patient})
			open := func(op string) *wire.Conn {
				if op[0] != 'R' {
					return wire.Ready(b, s.Addr)
				}
				c := wire.Open(b, s.RouteAddr)
				do(c, routeConnect, routeInfo(b, "P"))
				return c
			}
			sender, receiver := open(hop.send), open(hop.subscribe)
			do(receiver, hop.subscribe+"\r\n")
			messages := []byte(strings.Repeat(fmt.Sprintf("%s 128\r\n%s\r\n", hop.send, payload), batch))
			credit := make(chan struct{}, inFlight)
			go func() {
				buf, size := make([]byte, 256<<10), 0
				for {
					n, err := receiver.TCP().Read(buf)
					if err != nil {
						return
					}
					size += bytes.Count(buf[:n], []byte("x"))
					for ; size >= batch*len(payload); size -= batch * len(payload) {
						<-credit
					}
				}
			}()
			b.ReportAllocs()
			start := cpuTime()
			for b.Loop() {
				credit <- struct{}{}
				if _, err := sender.TCP().Write(messages); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(cpuTime()-start)/float64(b.N*batch), "cpu-ns/msg")
		})
	}
}
