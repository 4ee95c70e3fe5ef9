//go:build integration

package clientprotocol

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/gobwas/ws"
	"github.com/nats-io/nats.go"
)

const compression = noTLS + "compression: true"

// noise returns text that compresses to about a third of its size.
func noise(size int) string {
	var text []byte
	for random := rand.New(rand.NewPCG(1, 2)); len(text) < size; {
		text = fmt.Appendf(text, "%016x%016[1]x", random.Uint64())
	}
	return string(text[:size])
}

func TestWebSocketFrames(t *testing.T) {
	cases{
		"spec 09 #17 an unmasked frame is refused": func(t *testing.T) {
			c := ready(t, startWebSocket(t, noTLS, ""))
			c.write([]byte("\x82\x06PING\r\n"))
			c.expectClose(1002, "mask bit missing")
		},
		"spec 09 #18 invalid frames get 1002 after the pending output": func(t *testing.T) {
			s := startWebSocket(t, compression, "")
			for text, bad := range map[string][]byte{
				"RSV2 and RSV3 must be clear":               frame(ws.OpBinary, true, 1, ""),
				"unknown opcode 3":                          frame(3, true, 0, ""),
				"invalid continuation frame":                frame(ws.OpContinuation, true, 0, ""),
				"control frame does not have final bit set": frame(ws.OpPing, false, 0, ""),
				"control frame must not be compressed":      frame(ws.OpPing, true, rsv1, ""),

				"invalid 64-bit payload length": []byte("\x82\xff\x80\x00\x00\x00\x00\x00\x00\x00mask"),

				"control frame length bigger than maximum allowed of 125 bytes": frame(ws.OpPing, true, 0, noise(126)),
				"new message started before final frame for previous message was received": slices.Concat(
					frame(ws.OpBinary, false, 0, ""), frame(ws.OpBinary, true, 0, "")),
			} {
				c := ready(t, s, deflate)
				c.write(append(frame(ws.OpBinary, true, 0, "PING\r\n"), bad...))
				c.expect("PONG\r\n")
				c.expectClose(1002, text)
				s.Log.Await("read error: " + text)
			}
			c := ready(t, s)
			c.write(frame(ws.OpBinary, true, rsv1, ""))
			c.expectClose(1002, "compressed frame received without negotiated permessage-deflate")
		},
		"spec 09 #19 text frames are data": func(t *testing.T) {
			c := ready(t, startWebSocket(t, noTLS, ""))
			c.write(frame(ws.OpText, true, 0, "PING\r\n"))
			c.expect("PONG\r\n")
		},
		"spec 09 #20 a ping may come between fragments": func(t *testing.T) {
			c := ready(t, startWebSocket(t, noTLS, ""))
			c.write(slices.Concat(frame(ws.OpBinary, false, 0, "PI"), frame(ws.OpPing, true, 0, "x"),
				frame(ws.OpContinuation, true, 0, "NG\r\n")))
			c.expectControl(ws.OpPong, "x")
			c.expect("PONG\r\n")
		},
		"spec 09 #21 frame boundaries mean nothing": func(t *testing.T) {
			c := ready(t, startWebSocket(t, noTLS, ""))
			sent, received := echo("hello")
			for i := range sent {
				c.send(sent[i : i+1])
			}
			c.send(strings.Repeat(sent, 100))
			c.expect(strings.Repeat(received, 101))
		},
		"spec 09 #22 pings are echoed": func(t *testing.T) {
			c := ready(t, startWebSocket(t, noTLS, ""))
			for _, payload := range []string{"", strings.Repeat("p", 125)} {
				c.write(append(frame(ws.OpPong, true, 0, "ignored"), frame(ws.OpPing, true, 0, payload)...))
				c.expectControl(ws.OpPong, payload)
			}
		},
		"spec 09 #23 a valid close is echoed": func(t *testing.T) {
			s := startWebSocket(t, noTLS, "")
			for sent, answer := range map[string]string{
				closeBody(1000, "bye"): closeBody(1000, "bye"), "": "", closeBody(4999, ""): closeBody(4999, ""),
				"x":                 closeBody(1002, "close frame payload cannot be 1 byte"),
				closeBody(1005, ""): closeBody(1002, "invalid close status code 1005"),
				closeBody(2999, ""): closeBody(1002, "invalid close status code 2999"),
			} {
				c := ready(t, s)
				c.write(frame(ws.OpClose, true, 0, sent))
				c.expectControl(ws.OpClose, answer)
				c.expectEnd()
			}
		},
		"spec 09 #24 a close with invalid UTF-8 gets 1007": func(t *testing.T) {
			c := ready(t, startWebSocket(t, noTLS, ""))
			c.write(frame(ws.OpClose, true, 0, closeBody(1000, "\xff")))
			c.expectClose(1007, "invalid utf8 body in close frame")
		},
		"spec 09 #25 server frames are binary and limited": func(t *testing.T) {
			c := ready(t, startWebSocket(t, noTLS, "max_payload: 100"))
			sent, received := echo(noise(100))
			c.send(strings.Repeat(sent, 200))
			for _, h := range c.expect(strings.Repeat(received, 200)) {
				equal(t, h.Length <= 800, true)
			}
		},
		"spec 09 #26 browsers get small frames": func(t *testing.T) {
			s := startWebSocket(t, compression, "")
			sent, received := echo(noise(20_000))
			frames := func(headers ...string) []ws.Header {
				c := ready(t, s, headers...)
				c.send(sent)
				return c.expect(received)
			}
			for _, h := range frames(browser) {
				equal(t, h.Fin && h.Length <= 4096, true)
			}
			fragments := frames(browser, deflate)
			equal(t, len(fragments) > 1, true)
			for i, h := range fragments {
				equal(t, []bool{h.Length <= 4096, h.Rsv1(), h.Fin}, []bool{true, i == 0, i == len(fragments)-1})
			}
			equal(t, len(frames(browser+" Version/17 Safari/605", deflate)), 1)
		},
		"spec 09 #27 compressed messages are inflated": func(t *testing.T) {
			c := ready(t, startWebSocket(t, compression, ""), deflate)
			sent, received := echo(noise(1000))
			packed := compress(sent)
			c.write(slices.Concat(frame(ws.OpBinary, false, rsv1, packed[:9]), frame(ws.OpPing, true, 0, ""),
				frame(ws.OpContinuation, true, 0, packed[9:]), frame(ws.OpBinary, true, rsv1, ""),
				frame(ws.OpBinary, true, rsv1, compress("")), frame(ws.OpBinary, true, rsv1, packed)))
			c.expectControl(ws.OpPong, "")
			c.expect(received + received)
		},
		"spec 09 #28 small output is not compressed": func(t *testing.T) {
			c := ready(t, startWebSocket(t, compression, ""), deflate)
			for size, compressed := range map[int]bool{50: false, 500: true} {
				sent, received := echo(strings.Repeat("a", size))
				c.send(sent)
				equal(t, c.expect(received)[0].Rsv1(), compressed)
			}
		},
		"spec 09 #29 a full payload may be compressed but not corrupt": func(t *testing.T) {
			c := ready(t, startWebSocket(t, compression, "max_payload: 4096"), deflate)
			sent, received := echo(noise(4096))
			c.write(frame(ws.OpBinary, true, rsv1, compress(sent)))
			c.expect(received)
			c.write(frame(ws.OpBinary, true, rsv1, "\xff\xff\xff"))
			_, payload := c.message()
			equal(t, strings.HasPrefix(string(payload), closeBody(1002, "invalid compressed message")), true)
			c.expectEnd()
		},
		"spec 09 #30 compressed messages are limited before and after inflation": func(t *testing.T) {
			s := startWebSocket(t, compression, "max_payload: 10000")
			c := ready(t, s, deflate)
			c.write(frame(ws.OpBinary, false, rsv1, noise(80000)))
			c.write(frame(ws.OpContinuation, true, 0, "x")[:6]) // the header is enough
			c.expectClose(1009, "compressed message exceeds 80000 bytes")
			c = ready(t, s, deflate)
			c.write(frame(ws.OpBinary, true, rsv1, compress(strings.Repeat("PONG\r\n", 200_000))))
			c.expectClose(1009, "compressed message inflates to more than 80000 bytes")
		},
		"a small max_payload allows a client's compressed batch of small messages": func(t *testing.T) {
			s := startWebSocket(t, compression, "max_payload: 1000")
			nc := natsClient(t, "ws://"+address(s), nats.Compression(true))
			for range 2000 {
				equal(t, nc.Publish("a", make([]byte, 100)), nil)
			}
			equal(t, nc.FlushTimeout(patience), nil)
		},
	}.run(t)
}
