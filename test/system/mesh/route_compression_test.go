//go:build integration

package mesh

import (
	"io"
	"testing"

	"github.com/klauspost/compress/s2"

	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wire"
)

// streamPerWrite starts a new S2 stream for each write, as nats-server does.
type streamPerWrite struct{ io.Writer }

func (s streamPerWrite) Write(p []byte) (int, error) {
	w := s2.NewWriter(s.Writer, s2.WriterConcurrency(1), s2.WriterBlockSize(4<<10))
	w.Write(p)
	return len(p), w.Close()
}

func compress(c *wire.Conn) {
	c.Filter(func(r io.Reader) io.Reader { return s2.NewReader(r) },
		func(w io.Writer) io.Writer { return streamPerWrite{w} })
}

// joinCompressed opens a compressed route.
func joinCompressed(t *testing.T, s *testcluster.Server) *wire.Conn {
	t.Helper()
	p := offerRoute(t, s, "P", `"compression":"s2_fast"`)
	compress(p)
	p.ExpectInfo()
	do(p, routeInfo(t, "P", `"compression":"s2_fast"`))
	return p
}

func awaitLevel(t *testing.T, s *testcluster.Server, want peerproto.Mode) {
	t.Helper()
	eventually(t, "the level is "+string(want), func() bool {
		routes := s.Router().Routes(false)
		return len(routes) > 0 && routes[0].Compression == want
	})
}

func TestCompression(t *testing.T) { vnet.Test(t, testCompression) }

func testCompression(t *testing.T) {
	t.Run("spec 07 #10 accept against accept is off", func(t *testing.T) {
		_, p := solicited(t, settings{Config: quiet})
		p.Send(routeInfo(t, "P", `"compression":"accept"`))
		has(t, p.ExpectInfo(), "compression", "off")
		p.Sync()
	})
	t.Run("spec 07 #11 framing starts after the solicitor's plain INFO", func(t *testing.T) {
		_, p := solicited(t, settings{Config: quiet, Cluster: "compression: s2_fast"})
		p.Send(routeInfo(t, "P", `"compression":"accept"`))
		has(t, p.ExpectInfo(), "compression", "s2_fast")
		compress(p)
		p.Send(routeInfo(t, "P", `"compression":"s2_fast"`))
		has(t, p.ExpectInfo(), "compression", "s2_fast")
		p.Sync()
	})
	t.Run("spec 07 #13 a stream header at each write", func(t *testing.T) {
		s := inA(t, "")
		p, c := joinCompressed(t, s), client(t, s)
		do(c, "SUB a 1\r\n")
		p.Expect("RS+ A a\r\n")
		p.SendBytes("RMSG A a 2\r\nhi\r\n")
		c.Expect(wire.Msg("a", "1", "hi"))
	})
	t.Run("spec 07 #14 unknown mode", func(t *testing.T) {
		offerRoute(t, inA(t, ""), "P", `"compression":"zip"`).ExpectFatal(`unsupported route compression mode "zip"`)
	})
	t.Run("spec 07 #15 a peer without the key is not compressed", func(t *testing.T) {
		s := inA(t, "compression: s2_best")
		joinRoute(t, s, "P")
		awaitLevel(t, s, peerproto.NotSupported)
	})
	t.Run("spec 07 #16 the automatic level follows PONGs", func(t *testing.T) {
		s := network(t, nil).Add(settings{
			Config:  quiet + patient,
			Cluster: `ping_interval: "1s", compression {mode: auto, rtt_thresholds: ["1s", "1h"]}`,
		})
		p := joinCompressed(t, s)
		p.ShowPings()
		answerUntil := func(level peerproto.Mode, answer func()) {
			eventually(t, "the level is "+string(level), func() bool {
				p.Expect("PING\r\n")
				answer()
				return s.Router().Routes(false)[0].Compression == level
			})
		}
		answerUntil(peerproto.Uncompressed, func() { p.Send("PONG\r\n") })
		s.Settings.Cluster = `ping_interval: "1s", compression {mode: auto, rtt_thresholds: ["1ns", "1h"]}`
		s.Reload()
		answerUntil(peerproto.Fast, func() { p.Send("PONG\r\n") })
	})
	t.Run("damaged data closes the route", func(t *testing.T) {
		p := joinCompressed(t, inA(t, ""))
		p.Raw().Write([]byte("\x01\x05\x00\x00abcde"))
		p.ExpectFatal("corrupt compressed data: wrong checksum")
	})
	t.Run("large and small messages cross in order", func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{
			Servers: 2, Seed: true, Cluster: "compression: on",
		})
		expectOrderedFlood(t, c.Servers[0], c.Servers[1], 30, 700_000)
		expectOrderedFlood(t, c.Servers[1], c.Servers[0], 5000, 10)
	})
}
