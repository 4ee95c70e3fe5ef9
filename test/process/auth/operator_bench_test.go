//go:build integration && linux

package auth

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/wire"
)

// spent is the processor time that the program took so far.
func spent(b *testing.B, s *server.Server) time.Duration {
	b.Helper()
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", s.PID()))
	if err != nil {
		b.Fatal(err)
	}
	const ticks = 100 // per second, on every Linux that Go runs on
	_, after, _ := strings.Cut(string(stat), ") ")
	fields := strings.Fields(after)
	var total int
	for _, field := range fields[11:13] { // user and system time
		n, err := strconv.Atoi(field)
		if err != nil {
			b.Fatal(err)
		}
		total += n
	}
	return time.Duration(total) * time.Second / ticks
}

// resident is how much memory the program has, in bytes.
func resident(b testing.TB, s *server.Server) int {
	b.Helper()
	statm, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", s.PID()))
	if err != nil {
		b.Fatal(err)
	}
	pages, err := strconv.Atoi(strings.Fields(string(statm))[1])
	if err != nil {
		b.Fatal(err)
	}
	return pages * os.Getpagesize()
}

// login connects, logs in and goes away again.
func login(b *testing.B, s *server.Server, u *realm.User) {
	b.Helper()
	c := wire.Open(b, s.Addr())
	c.Send(wire.Login(u.Members(c)))
	c.Sync()
	c.Close()
}

// BenchmarkUserConnects measures the broker's processor time for a connection of a user
// with a JWT and a signature, from accept to close.
func BenchmarkUserConnects(b *testing.B) {
	r := realm.New(b)
	a := r.Account("A")
	s := server.Start(b, server.Options{Config: r.Memory(a)})
	users := make([]*realm.User, 64)
	for i := range users {
		users[i] = a.User()
	}
	before := spent(b, s)
	n := 0
	for b.Loop() {
		login(b, s, users[n%len(users)])
		n++
	}
	each := (spent(b, s) - before) / time.Duration(n)
	b.ReportMetric(float64(each.Microseconds()), "cpu-us/connect")
	b.ReportMetric(float64(time.Second/max(each, 1)), "connects/cpu-s")
}

// BenchmarkAccountsInUse measures the memory of accounts of a directory, each of which a
// user has been in. What is remembered of closed connections is kept out of it.
func BenchmarkAccountsInUse(b *testing.B) {
	const accounts = 10_000
	r := realm.New(b)
	dir := b.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "jwts"), 0o700); err != nil {
		b.Fatal(err)
	}
	users := make([]*realm.User, accounts)
	for i := range users {
		a := r.Account(fmt.Sprintf("account %d", i))
		users[i] = a.User(bearer)
		if err := os.WriteFile(filepath.Join(dir, "jwts", a.Public+".jwt"), []byte(a.JWT()), 0o600); err != nil {
			b.Fatal(err)
		}
	}
	for b.Loop() {
		s := server.Start(b, server.Options{Config: r.Config("{ type: full, dir: jwts }", r.System) + "max_closed_clients: 1\n", Dir: dir})
		started := resident(b, s)
		for _, u := range users {
			login(b, s, u)
		}
		b.ReportMetric(float64(started)/(1<<20), "MiB-started")
		b.ReportMetric(float64(resident(b, s))/(1<<20), "MiB-in-use")
		s.Kill()
	}
}
