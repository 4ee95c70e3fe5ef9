//go:build integration && unix

package robustness

import (
	"errors"
	"net"
	"os"
	"syscall"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
)

func TestServerOutlivesTheReaderOfItsLog(t *testing.T) {
	t.Parallel()
	address := freeport.Addr(t)
	host, port, _ := net.SplitHostPort(address)
	reader, log, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	program := server.Command(t, server.Binary(t), "-a", host, "-p", port, "-DV")
	program.Stderr = log
	if err := errors.Join(reader.Close(), program.Start(), log.Close()); err != nil {
		t.Fatal(err)
	}
	poll.Until(t, func() error {
		nc, err := nats.Connect("nats://" + address)
		if err == nil {
			nc.Close()
		}
		return err
	})
	if err := errors.Join(program.Process.Signal(syscall.SIGINT), program.Wait()); err != nil {
		t.Errorf("the server has ended with %v", err)
	}
}
