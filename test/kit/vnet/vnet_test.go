//go:build integration

package vnet

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"
)

func is(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got error %v, want %v", err, want)
	}
}

// expect reads for at most a minute, and compares what came, why it ended, and how long that took.
func expect(t *testing.T, c net.Conn, text string, end error, after time.Duration) {
	t.Helper()
	began := time.Now()
	is(t, c.SetReadDeadline(began.Add(time.Minute)), nil)
	got, err := io.ReadAll(c)
	is(t, err, end)
	if string(got) != text || time.Since(began) != after {
		t.Fatalf("read %.20q after %v, want %.20q after %v", got, time.Since(began), text, after)
	}
}

func TestConnections(t *testing.T) { Test(t, testConnections) }

func testConnections(t *testing.T) {
	var n *Network
	var a, b net.Conn
	run := func(name string, f func(*testing.T)) {
		n = New()
		l, err := n.Host("b").Listen(t.Context(), "tcp", ":4222")
		is(t, err, nil)
		a, err = n.Host("a").DialContext(t.Context(), "tcp", "b:4222")
		is(t, err, nil)
		b, err = l.Accept()
		is(t, err, nil)
		time.Sleep(time.Second)
		_, err = a.Write([]byte("hello"))
		is(t, err, nil)
		t.Run(name, f)
	}
	run("bytes and the close arrive after the latency", func(t *testing.T) {
		a.Close()
		expect(t, b, "hello", nil, Latency)
	})
	run("a stall holds them back", func(t *testing.T) {
		n.Link("a", "b").Stall()
		a.Close()
		time.AfterFunc(time.Second, n.Link("b", "a").Heal)
		expect(t, b, "hello", nil, time.Second)
	})
	run("a cut drops them and refuses dials", func(t *testing.T) {
		n.Link("a", "b").Cut()
		expect(t, b, "", nil, 0)
		_, err := a.Write([]byte("x"))
		is(t, err, syscall.EPIPE)
		_, err = n.Host("a").DialContext(t.Context(), "tcp", "b:4222")
		is(t, err, syscall.EHOSTUNREACH)
	})
	run("a narrow link takes its time", func(t *testing.T) {
		n.Link("a", "b").Narrow(5)
		a.Close()
		expect(t, b, "hello", nil, Latency+time.Second)
	})
	run("a full buffer blocks the writer", func(t *testing.T) {
		data := bytes.Repeat([]byte("abc"), BufferSize)
		b.SetWriteDeadline(time.Now().Add(time.Second))
		written, err := b.Write(data)
		is(t, err, os.ErrDeadlineExceeded)
		b.SetWriteDeadline(time.Time{})
		go func() {
			b.Write(data[written:])
			b.Close()
		}()
		got, err := io.ReadAll(a)
		if err != nil || written != BufferSize || !bytes.Equal(got, data) {
			t.Fatalf("the buffer took %d bytes, and %d arrived: %v", written, len(got), err)
		}
	})
	run("a killed host stays dead and frees its ports", func(t *testing.T) {
		old := n.Host("b")
		_, err := old.Listen(t.Context(), "tcp", "b:4222")
		is(t, err, syscall.EADDRINUSE)
		old.Kill()
		expect(t, a, "", nil, Latency)
		_, err = n.Host("b").Listen(t.Context(), "tcp", old.IP()+":4222")
		is(t, err, nil)
		_, err = old.DialContext(t.Context(), "tcp", "b:4222")
		is(t, err, syscall.ENETDOWN)
	})
	run("an unplugged host is silent until it is back", func(t *testing.T) {
		n.Host("a").Unplug()
		expect(t, b, "", os.ErrDeadlineExceeded, time.Minute)
		n.Host("a")
		expect(t, b, "", nil, 0)
	})
}

func TestBlockedGoroutinesMayRemain(t *testing.T) {
	Test(t, func(*testing.T) { go time.Sleep(time.Hour) })
	if Current() != nil {
		t.Error("the network has outlived its test")
	}
}

func TestParallelTestsAreRefused(t *testing.T) {
	t.Parallel()
	defer func() {
		if recover() == nil {
			t.Error("it ran")
		}
	}()
	Test(t, func(*testing.T) {})
}
