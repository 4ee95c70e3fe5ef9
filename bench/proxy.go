package main

import (
	"bytes"
	"context"
	"net"
	"net/netip"
	"sync/atomic"
	"time"
)

// startProxy forwards TCP connections to the target until ctx ends, and delays the bytes of each direction by so many
// nanoseconds. It returns the address on which it listens.
func startProxy(ctx context.Context, target netip.AddrPort, delay *atomic.Int64) (netip.AddrPort, error) {
	listener, err := listenFree()
	if err != nil {
		return netip.AddrPort{}, err
	}
	addr := listener.Addr().(*net.TCPAddr).AddrPort()
	context.AfterFunc(ctx, func() { listener.Close() })
	go func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return
			}
			far, err := net.Dial("tcp", target.String())
			if err != nil {
				near.Close()
				continue
			}
			context.AfterFunc(ctx, func() { near.Close() })
			go copyDelayed(near, far, delay)
			go copyDelayed(far, near, delay)
		}
	}()
	return addr, nil
}

// copyDelayed writes what it reads after the delay, and goes on reading meanwhile. It closes to when from has ended.
func copyDelayed(to, from net.Conn, delay *atomic.Int64) {
	type chunk struct {
		data []byte
		due  time.Time
	}
	chunks := make(chan chunk, 4096)
	go func() {
		defer to.Close()
		for c := range chunks {
			time.Sleep(time.Until(c.due))
			_, _ = to.Write(c.data) // the copy in the other direction notices a broken connection
		}
	}()
	defer close(chunks)
	buf := make([]byte, 64<<10)
	for {
		n, err := from.Read(buf)
		if err != nil {
			return
		}
		chunks <- chunk{bytes.Clone(buf[:n]), time.Now().Add(time.Duration(delay.Load()))}
	}
}
