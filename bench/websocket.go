package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"syscall"
	"time"

	"github.com/gobwas/ws"
)

const idleWebSockets = 10_000

func webSocketScenarios() []scenario {
	idle := func(l *load, _ generator) error {
		return l.add(gather(l.addr, numbered("bench.idle.%d", idleWebSockets)))
	}
	return []scenario{
		{
			name: "WebSocket 1:1 128 B", counts: delivered, ws: true,
			start: flood{publishers: 1, receivers: 1, size: 128}.start,
		},
		{name: "WebSocket 8 pairs 1,000/s", counts: delivered, ws: true, stretch: 2, start: light(8, 1_000)},
		{
			name: "WebSocket 10,000 idle connections", counts: "connection", rawOnly: true, ws: true,
			idle: idleWebSockets, start: idle,
		},
	}
}

// rawWebSocket frames the bytes of a plain connection. One goroutine may read while another writes.
type rawWebSocket struct {
	conn      rawConn
	out       bytes.Buffer
	header    []byte // the part of a header that a read ended in
	remaining int    // payload bytes of the current frame
}

// openWebSocket connects and upgrades.
func openWebSocket(addr address) (rawConn, error) {
	addr.AddrPort = addr.ws
	c, err := openRaw(addr)
	for tries := 0; errors.Is(err, syscall.ECONNREFUSED) && tries < 100; tries++ { // it may open after the client port
		time.Sleep(10 * time.Millisecond)
		c, err = openRaw(addr)
	}
	if err != nil {
		return rawConn{}, err
	}
	err = c.write([]byte("GET / HTTP/1.1\r\nHost: bench\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n" +
		"Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version: 13\r\n\r\n"))
	var response []byte
	for b := make([]byte, 1); err == nil && !bytes.HasSuffix(response, []byte("\r\n\r\n")); {
		_, err = c.read(b) // the first frame may follow at once
		response = append(response, b[0])
	}
	if err != nil || !bytes.HasPrefix(response, []byte("HTTP/1.1 101")) {
		c.close()
		return rawConn{}, errors.Join(fmt.Errorf("the upgrade was answered with %.200q", response), err)
	}
	return rawConn{fd: c.fd, ws: &rawWebSocket{conn: c}}, nil
}

// write sends b as one masked frame.
func (w *rawWebSocket) write(b []byte) error {
	h := ws.Header{Fin: true, OpCode: ws.OpBinary, Length: int64(len(b)), Masked: true, Mask: [4]byte{1, 2, 3, 4}}
	w.out.Reset()
	if err := ws.WriteHeader(&w.out, h); err != nil {
		return err
	}
	w.out.Write(b)
	ws.Cipher(w.out.Bytes()[w.out.Len()-len(b):], h.Mask, 0)
	return w.conn.write(w.out.Bytes())
}

// read returns the payload of what one read brings, and reads again if there is none.
func (w *rawWebSocket) read(buf []byte) (payload int, err error) {
	for payload == 0 {
		n, err := w.conn.read(buf)
		if err != nil {
			return 0, err
		}
		for in := buf[:n]; len(in) > 0; {
			if k := min(w.remaining, len(in)); k > 0 {
				payload += copy(buf[payload:], in[:k])
				in, w.remaining = in[k:], w.remaining-k
				continue
			}
			w.header, in = append(w.header, in[0]), in[1:]
			if h, err := ws.ReadHeader(bytes.NewReader(w.header)); err == nil && h.OpCode == ws.OpClose {
				return payload, io.EOF
			} else if err == nil {
				w.header, w.remaining = w.header[:0], int(h.Length)
			}
		}
	}
	return payload, nil
}
