//go:build integration

package robustness

import (
	"fmt"
	"os"
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/wire"
	"golang.org/x/sys/unix"
)

// TestOutOfDescriptors has the server run out of file descriptors: it says so, goes on serving
// those it has, and lets others in when some have left. It does not spin meanwhile.
func TestOutOfDescriptors(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{})
	b := newBystander(t, s)
	const spare = 20
	limitDescriptors(t, s.PID(), spare)
	const crowd = 3 * spare
	waiting := make([]*wire.Conn, crowd)
	for i := range waiting {
		waiting[i] = wire.Dial(t, s.Addr()) // the kernel accepts them
	}
	s.WaitFor("Error accepting a client connection")
	before := failures(s)
	for range 20 {
		b.undisturbed()
	}
	if more := failures(s) - before; more > 50 {
		t.Errorf("%d more failures were logged", more)
	}
	const stay = spare / 2 // the new bystander and what the server opens for itself fit beside them
	for _, c := range waiting[:crowd-stay] {
		c.Close()
	}
	for _, c := range waiting[crowd-stay:] {
		c.ExpectInfo()
	}
	b.undisturbed()
	newBystander(t, s).undisturbed()
}

// limitDescriptors leaves a process exactly so many free descriptors. The limit is one of numbers,
// not of how many are open: descriptors that were inherited may have numbers far beyond it.
func limitDescriptors(t *testing.T, pid, spare int) {
	t.Helper()
	limit := 0
	for free := 0; free < spare; limit++ {
		if _, err := os.Lstat(fmt.Sprintf("/proc/%d/fd/%d", pid, limit)); os.IsNotExist(err) {
			free++
		} else if err != nil {
			t.Fatal(err)
		}
	}
	most := &unix.Rlimit{Cur: uint64(limit), Max: uint64(limit)}
	if err := unix.Prlimit(pid, unix.RLIMIT_NOFILE, most, nil); err != nil {
		t.Fatal(err)
	}
}

// failures counts the attempts to accept that failed.
func failures(s *server.Server) int {
	n := 0
	for _, line := range s.Log() {
		if line.Level == "ERR" {
			n++
		}
	}
	return n
}
