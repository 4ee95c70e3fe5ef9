package netio

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net/netip"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

func TestPipeKeepsBytesInOrderBeyondItsCapacity(t *testing.T) {
	t.Parallel()
	client, server := Pipe(netip.MustParseAddrPort("192.0.2.1:5"))
	sent := make([]byte, 5*pipeCapacity+1)
	rand.NewChaCha8([32]byte{}).Read(sent)
	go func() {
		n, _ := client.(tryWriter).TryWrite([][]byte{sent[:10], sent[10:]})
		client.Write(sent[n:])
		client.Close()
	}()
	received, err := io.ReadAll(server)
	if err != nil || !bytes.Equal(received, sent) || remoteAddr(server).String() != "192.0.2.1:5" {
		t.Errorf("read %d of %d bytes from %v: %v", len(received), len(sent), server.RemoteAddr(), err)
	}
}

func TestPipeFailsWritesOnlyAfterThePeersLastWordsAreRead(t *testing.T) {
	t.Parallel()
	client, server := Pipe(netip.AddrPort{})
	server.Write([]byte("refused"))
	server.Close()
	if _, err := client.Write(make([]byte, 2*pipeCapacity)); err != nil {
		t.Errorf("before reading: %v", err)
	}
	if reason, err := io.ReadAll(client); string(reason) != "refused" || err != nil {
		t.Errorf("read %q, %v", reason, err)
	}
	if _, err := client.Write([]byte("x")); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("after reading: %v", err)
	}
}

func TestPipeWaitsUntilItsDeadlineOrClose(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		client, _ := Pipe(netip.AddrPort{})
		start := time.Now()
		client.SetReadDeadline(start.Add(time.Second))
		client.SetWriteDeadline(start.Add(2 * time.Second))
		if _, err := client.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("read: %v", err)
		}
		n, err := client.Write(make([]byte, pipeCapacity+1))
		if n != pipeCapacity || !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(start) != 2*time.Second {
			t.Errorf("wrote %d bytes in %v: %v", n, time.Since(start), err)
		}
		client.SetDeadline(time.Time{})
		time.AfterFunc(time.Hour, func() { client.Close() })
		if _, err := client.Read(make([]byte, 1)); !errors.Is(err, io.ErrClosedPipe) {
			t.Errorf("read until the close: %v", err)
		}
	})
}
