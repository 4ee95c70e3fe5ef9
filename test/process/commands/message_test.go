//go:build integration

package commands

import (
	"bytes"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

func TestPub(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{})
	sub := natsgo.Subscribe(t, natsgo.Connect(t, s.URL("")), ">")
	env := []string{"NATS_URL=" + s.URL("")}

	r := command{args: []string{"pub", "a.b", "hello", "-H", "X-One: 1", "-H", "X-One:2, 3", "-reply", "back"}, env: env}.run(t)
	r.expect(t, succeeds, `Published 1 message, 5 bytes, to "a.b"`)
	m := natsgo.Expect(t, sub, "a.b", "hello")
	if got := m.Header["X-One"]; m.Reply != "back" || len(got) != 2 || got[0] != "1" || got[1] != "2, 3" {
		t.Errorf("reply %q, header %q", m.Reply, m.Header)
	}

	command{args: []string{"pub", "a", "", "-count", "2"}, env: env}.run(t).expect(t, succeeds, "2 messages, 0 bytes")
	natsgo.Expect(t, sub, "a", "")
	natsgo.Expect(t, sub, "a", "")

	command{args: []string{"pub", "whole"}, stdin: "two\nlines\n", env: env}.run(t).expect(t, succeeds)
	natsgo.Expect(t, sub, "whole", "two\nlines\n")

	command{args: []string{"pub", "each", "--lines"}, stdin: "two\r\n\nlines", env: env}.run(t).expect(t, succeeds, "3 messages")
	for _, line := range []string{"two", "", "lines"} {
		natsgo.Expect(t, sub, "each", line)
	}
}

func TestSub(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{})
	nc := natsgo.Connect(t, s.URL(""))
	receive := follow(t, "sub", "-s", s.URL(""), "orders.>", "-count", "2")
	receive.waitFor("Listening on orders.>")
	msg := &nats.Msg{Subject: "orders.new", Reply: "back", Header: nats.Header{"Trace": {"1f"}}, Data: []byte("seven")}
	if err := nc.PublishMsg(msg); err != nil {
		t.Fatal(err)
	}
	natsgo.Publish(t, nc, "orders.old", "six")
	r := receive.wait()
	want := "[#1] Received on \"orders.new\" with reply \"back\"\nTrace: 1f\n\nseven\n\n[#2] Received on \"orders.old\"\nsix\n\n"
	if r.expect(t, succeeds).stdout != want {
		t.Errorf("printed %q, want %q", r.stdout, want)
	}

	raw := follow(t, "sub", "-s", s.URL(""), "a", "b", "-raw", "-count", "2", "-queue", "q")
	raw.waitFor("Listening on a, b")
	natsgo.Publish(t, nc, "a", "1")
	natsgo.Flush(t, nc)
	natsgo.Publish(t, nc, "b", "2")
	if r := raw.wait().expect(t, succeeds); strings.Count(r.stdout, "\n") != 2 || !strings.Contains(r.stdout, "1\n") {
		t.Errorf("printed %q", r.stdout)
	}

	run(t, "sub", "-s", s.URL(""), "quiet", "-count", "1", "-timeout", "50ms").expect(t, fails, "received 0 of 1 message")
	run(t, "sub", "-s", s.URL(""), "quiet", "-timeout", "50ms").expect(t, succeeds)
	run(t, "sub", "-s", s.URL(""), "not..good").expect(t, fails, "not..good")
}

func TestRequest(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{})
	nc := natsgo.Connect(t, s.URL(""))
	for range 2 {
		_, err := nc.Subscribe("shout", func(m *nats.Msg) {
			_ = m.RespondMsg(&nats.Msg{Header: m.Header, Data: bytes.ToUpper(m.Data)})
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	natsgo.Subscribe(t, nc, "silent")

	if r := run(t, "request", "-s", s.URL(""), "shout", "hello", "-raw").expect(t, succeeds); r.stdout != "HELLO\n" {
		t.Errorf("printed %q", r.stdout)
	}
	r := run(t, "req", "-s", s.URL(""), "shout", "hello", "-H", "A: b", "-replies", "0", "-timeout", "2s").expect(t, succeeds, "[#1] ", "[#2] ", " after ", "A: b\n")
	if strings.Count(r.stdout, "HELLO") != 2 {
		t.Errorf("printed %q", r.stdout)
	}
	c := command{args: []string{"request", "-s", s.URL(""), "shout", "-lines", "-raw"}, stdin: "one\ntwo\n"}
	if r := c.run(t).expect(t, succeeds); r.stdout != "ONE\nTWO\n" {
		t.Errorf("printed %q", r.stdout)
	}
	run(t, "request", "-s", s.URL(""), "nobody", "x").expect(t, fails, `no subscribers on "nobody"`)
	run(t, "request", "-s", s.URL(""), "silent", "x", "-timeout", "50ms").expect(t, fails, `no reply from "silent" within 50ms`)
	run(t, "request", "-s", s.URL(""), "shout", "x", "-replies", "3", "-timeout", "2s").expect(t, fails, "received 2 of 3 replies")
}

func TestLogins(t *testing.T) {
	t.Parallel()
	pair, err := nkeys.CreateUser()
	if err != nil {
		t.Fatal(err)
	}
	seed, _ := pair.Seed()
	public, _ := pair.PublicKey()
	s := server.Start(t, server.Options{Config: `
max_payload: 100
authorization { users: [
  { user: ann, password: "s3cr3t-word" }
  { nkey: ` + public + ` }
  { user: bob, password: "s3cr3t-word", permissions: { publish: allowed, subscribe: "_INBOX.>" } }
] }
`})
	pub := func(args ...string) result {
		t.Helper()
		return run(t, append([]string{"pub", "-s", s.URL(""), "subject", "hello"}, args...)...)
	}
	pub("-user", "ann", "-password", "s3cr3t-word").expect(t, succeeds)
	pub("-nkey", file(t, "seed", string(seed))).expect(t, succeeds)
	pub("-nkey", "/no/such/file").expect(t, fails, "/no/such/file")
	pub("-creds", "/no/such/file").expect(t, fails, "/no/such/file")
	pub("-user", "bob", "-pass", "s3cr3t-word").expect(t, fails, "permissions violation", "subject")
	run(t, "sub", "-s", s.URL("bob:s3cr3t-word"), "other").expect(t, fails, "permissions violation")
	run(t, "request", "-s", s.URL("bob:s3cr3t-word"), "other", "x").expect(t, fails, "permissions violation")
	run(t, "pub", "-s", s.URL("ann:s3cr3t-word"), "a", strings.Repeat("x", 101)).expect(t, fails, "maximum payload")
	for _, r := range []result{
		pub().expect(t, fails, "cannot connect to "+s.URL("")),
		pub("-user", "ann", "-password", "wr0ng-word").expect(t, fails, "Authorization Violation"),
		run(t, "pub", "-s", "nats://ann:wr0ng-word@"+s.Addr(), "a", "b").expect(t, fails),
		run(t, "pub", "-s", "nats://ann:wr0ng-word@127.0.0.1:1", "a", "b").expect(t, fails, "cannot connect to nats://127.0.0.1:1: no server is listening"),
	} {
		if strings.Contains(r.stderr+r.stdout, "wr0ng") {
			t.Errorf("a password is shown: %s", r.stderr)
		}
	}
}

// running is a command that goes on until the test is done with it.
type running struct {
	t      *testing.T
	cmd    *exec.Cmd
	stdout bytes.Buffer
	stderr output
}

// output is what a process writes, to be waited for.
type output struct {
	mu    sync.Mutex
	text  bytes.Buffer
	grown chan struct{}
}

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	close(o.grown)
	o.grown = make(chan struct{})
	return o.text.Write(p)
}

func (o *output) now() (string, <-chan struct{}) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String(), o.grown
}

// follow starts the program.
func follow(t *testing.T, args ...string) *running {
	t.Helper()
	r := &running{t: t, cmd: exec.Command(server.Binary(t), args...), stderr: output{grown: make(chan struct{})}}
	r.cmd.Stdout, r.cmd.Stderr = &r.stdout, &r.stderr
	if err := r.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = r.cmd.Process.Kill() }) // most have ended
	return r
}

// waitFor waits until standard error holds text.
func (r *running) waitFor(text string) {
	r.t.Helper()
	deadline := time.After(server.Patience)
	for {
		now, grown := r.stderr.now()
		if strings.Contains(now, text) {
			return
		}
		select {
		case <-grown:
		case <-deadline:
			r.t.Fatalf("no %q:\n%s", text, now)
		}
	}
}

// wait returns what is left when the program has ended.
func (r *running) wait() result {
	r.t.Helper()
	stop := time.AfterFunc(server.Patience, func() { _ = r.cmd.Process.Kill() })
	_ = r.cmd.Wait() // the exit code is read from its state
	if !stop.Stop() {
		r.t.Error("does not end")
	}
	stderr, _ := r.stderr.now()
	return result{r.stdout.String(), stderr, r.cmd.ProcessState.ExitCode()}
}
