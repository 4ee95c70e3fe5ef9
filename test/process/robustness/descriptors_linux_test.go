//go:build integration

package robustness

import (
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/wire"
	"golang.org/x/sys/unix"
)

// TestOutOfDescriptors takes even the reserve of file descriptors from the server: it says so, goes on serving the
// clients that it has, and lets the others in when the limit is raised. It does not spin meanwhile.
func TestOutOfDescriptors(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{})
	b := newBystander(t, s)
	restore := takeDescriptors(t, s.PID())
	waiting := make([]*wire.Conn, 60)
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
	restore()
	for _, c := range waiting {
		c.ExpectInfo()
		c.Send("CONNECT {\"verbose\":false}\r\n")
		c.Sync()
	}
	b.undisturbed()
	newBystander(t, s).undisturbed()
}

// takeDescriptors lowers the limit of a process to its standard streams, which leaves it no free descriptor.
func takeDescriptors(t *testing.T, pid int) (restore func()) {
	t.Helper()
	prlimit := func(next, old *unix.Rlimit) {
		if err := unix.Prlimit(pid, unix.RLIMIT_NOFILE, next, old); err != nil {
			t.Fatal(err)
		}
	}
	var usual unix.Rlimit
	prlimit(nil, &usual)
	prlimit(&unix.Rlimit{Cur: 3, Max: usual.Max}, nil)
	return func() { prlimit(&usual, nil) }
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
