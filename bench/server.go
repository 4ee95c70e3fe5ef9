package main

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// The user that every connection of the bench authenticates as, unless the
// server is open.
const (
	benchUser     = "bench"
	benchPassword = "bench"
)

// Users of accounts that import what the bench's exports, and that map subjects.
const (
	importerUser = "importer"
	mapperUser   = "mapper"
)

// streamUser is the user of the account that has streams.
const streamUser = "keeper"

// streamTenant is the account that has streams, where a server keeps any.
const streamTenant = `  STREAMS {
    jetstream: enabled
    users = [
      { user: "` + streamUser + `", password: "` + benchPassword + `", permissions: {
          publish:   { allow: ["bench.>", "$JS.>", "$KV.>", "_INBOX.>"] }
          subscribe: { allow: ["bench.>", "_INBOX.>"] }
      } }
    ]
  }
`

// tenants is the part of the configuration that an open server does without, but
// for its end. The user has allow lists with literal and wildcard entries for either direction,
// because a broker without permissions is not what anyone runs.
const tenants = `system_account: SYS
accounts {
  BENCH {
    users = [
      { user: "` + benchUser + `", password: "` + benchPassword + `", permissions: {
          publish:   { allow: ["bench.>", "work.*.done", "status", "_INBOX.>", "_R_.>"] }
          subscribe: { allow: ["bench.>", "work.*.todo", "status", "_INBOX.>"] }
      } }
      { user: "reader", password: "reader", permissions: {
          publish:   { deny: ">" }
          subscribe: { allow: "bench.>" }
      } }
    ]
    exports = [ { stream: "bench.offered.>" }, { service: "bench.offer" } ]
  }
  IMPORTER {
    users = [ { user: "` + importerUser + `", password: "` + benchPassword + `", permissions: { publish: { deny: "no.>" } } } ]
    imports = [
      { stream: { account: BENCH, subject: "bench.offered.>" } }
      { service: { account: BENCH, subject: "bench.offer" } }
    ]
  }
  MAPPER {
    users = [ { user: "` + mapperUser + `", password: "` + benchPassword + `", permissions: { publish: { deny: "no.>" } } } ]
    mappings = {
      "bench.mapped": "bench.t1"
      "bench.split": [ { destination: "bench.t1", weight: 50 }, { destination: "bench.t2", weight: 50 } ]
    }
  }
  SYS { users = [ { user: "admin", password: "admin" } ] }
`

// readyWithin bounds how long a server may take from its start to its first PONG.
const readyWithin = 15 * time.Second

// An address says where a server listens and how to introduce oneself there.
type address struct {
	netip.AddrPort
	open bool        // the server knows no users, so there are no credentials to send
	tls  *tls.Config // of clients; nil for plain connections
	user string      // who connects, benchUser when empty
	// token is sent in place of a user and a password, unless it is empty.
	token string
	// jwtUser logs in with dialRaw in place of all those, unless it is nil.
	jwtUser *jwtUser
	// monitor is where the server is watched, the zero value for nowhere.
	monitor netip.AddrPort
	mqtt    netip.AddrPort // the zero value without an MQTT listener
	ws      netip.AddrPort // where loads connect; the zero value without a WebSocket listener
	streams *keeping       // nil for a server without streams
	store   string         // directory of the streams
}

// as is the address for connections of another user.
func (a address) as(user string) address {
	a.user = user
	return a
}

// login returns the name that a connection introduces itself with.
func (a address) login() string { return cmp.Or(a.user, benchUser) }

// configuration returns what a server at the address is started with.
func (a address) configuration() []byte {
	text := fmt.Appendf(nil, "host: %v\nport: %d\n", a.Addr(), a.Port())
	if a.monitor.IsValid() {
		text = fmt.Appendf(text, "http: %q\n", a.monitor)
	}
	if a.ws.IsValid() {
		text = fmt.Appendf(text, "websocket { listen: %q, no_tls: true }\n", a.ws)
	}
	if a.mqtt.IsValid() {
		text = fmt.Appendf(text, "mqtt { listen: %q }\n", a.mqtt)
	}
	if a.streams != nil {
		text = fmt.Appendf(text, "jetstream {\n  store_dir: %q\n", a.store)
		if a.streams.sync != "" {
			text = fmt.Appendf(text, "  sync_interval: %q\n", a.streams.sync)
		}
		if a.streams.maxFile != "" {
			text = fmt.Appendf(text, "  max_file: %s\n", a.streams.maxFile)
		}
		text = append(text, "}\n"...)
	}
	if a.open {
		return text
	}
	text = append(text, tenants...)
	if a.streams != nil {
		text = append(text, streamTenant...)
	}
	return append(text, "}\n"...)
}

// A keeping says how a server keeps its streams.
type keeping struct {
	sync    string // sync_interval of its configuration, empty for none
	maxFile string // max_file of its configuration, empty for the default
}

// A server is a running broker.
type server struct {
	addr address
	pid  int

	name   string
	argv   []string
	env    []string      // added to the environment
	log    string        // file with what the server printed
	exited chan struct{} // closed when the process has ended

	startTimeout time.Duration
	needsCluster bool // see program
}

// startServer starts the binary on a free port of the loopback interface and
// waits until it has answered a whole CONNECT, SUB and PING, so that the code of
// those is resident before anyone looks at the server's memory. The process ends
// with stop, with ctx, or with this process, whichever comes first. wrap, if
// given, is a command line that runs the server, such as a tracer's.
func startServer(ctx context.Context, b program, dir string, wrap ...string) (*server, error) {
	free, err := freeAddress()
	if err != nil {
		return nil, err
	}
	addr := address{AddrPort: free, open: b.open}
	if b.monitor {
		if addr.monitor, err = freeAddress(); err != nil {
			return nil, err
		}
	}
	if b.ws {
		if addr.ws, err = freeAddress(); err != nil {
			return nil, err
		}
	}
	if b.mqtt {
		if addr.mqtt, err = freeAddress(); err != nil {
			return nil, err
		}
	}
	base := filepath.Join(dir, fmt.Sprintf("%s-%d", b.name, addr.Port()))
	addr.streams, addr.store = b.streams, base+".store"
	config, text := base+".conf", addr.configuration()
	if b.name == mosquittoName {
		if text, err = mosquittoConfiguration(addr); err != nil {
			return nil, err
		}
	}
	if b.tls {
		c, err := makeCertificate(base)
		if err != nil {
			return nil, err
		}
		addr.tls = c.client()
		text = append(text, c.configuration()...)
	}
	if b.storage != "" && b.streams != nil {
		if err := os.Mkdir(addr.store, 0o700); err != nil {
			return nil, err
		}
		text = fmt.Appendf(text, "storage { streams { %s } }\n", storages[b.storage](b, addr.store))
	}
	if err := os.WriteFile(config, append(text, b.more...), 0o600); err != nil {
		return nil, err
	}
	s := &server{addr: addr, name: b.name, log: base + ".log", argv: append(wrap, b.path, "-c", config)}
	s.startTimeout = cmp.Or(b.startTimeout, readyWithin)
	s.needsCluster = b.needsCluster
	s.env = []string{fastPathVariable + "=" + b.disabled}
	if b.ownCache {
		s.env = append(s.env, "XDG_CACHE_HOME="+base+".cache")
	}
	if err := s.launch(ctx); err != nil {
		return nil, err
	}
	return s, nil
}

// launch starts the server's process and waits until it is ready.
func (s *server) launch(ctx context.Context) error {
	if err := s.spawn(ctx); err != nil {
		return err
	}
	if s.needsCluster {
		return nil // deployment.start waits for it
	}
	if err := s.awaitReady(ctx); err != nil {
		s.stop()
		return fmt.Errorf("%s: %w\n%s", s.name, err, s.logTail())
	}
	return nil
}

// spawn starts the server's process.
func (s *server) spawn(ctx context.Context) error {
	out, err := os.Create(s.log)
	if err != nil {
		return err
	}
	defer out.Close()
	cmd := exec.CommandContext(ctx, s.argv[0], s.argv[1:]...)
	cmd.Stdout, cmd.Stderr, cmd.Env = out, out, append(os.Environ(), s.env...)
	// A group of its own, so that a tracer goes together with what it traces.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start %s: %w", s.name, err)
	}
	exited := make(chan struct{})
	s.pid, s.exited = cmd.Process.Pid, exited
	go func() {
		defer close(exited)
		_ = cmd.Wait() // the server is always ended by a signal, so its exit code says nothing
	}()
	return nil
}

// stop kills the server, waits for its end and removes its streams.
func (s *server) stop() {
	s.end(syscall.SIGKILL)
	_ = os.RemoveAll(s.addr.store) // what is left goes with the folder of the run
}

// end sends the server the signal and waits for its end.
func (s *server) end(signal syscall.Signal) {
	_ = syscall.Kill(-s.pid, signal) // fails only for a process that has already ended
	<-s.exited
}

func (s *server) awaitReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, s.startTimeout)
	defer cancel()
	retry := time.NewTicker(5 * time.Millisecond)
	defer retry.Stop()
	for {
		err := s.probe(ctx)
		if err == nil {
			return nil
		}
		select {
		case <-s.exited:
			return fmt.Errorf("the server ended before it was ready: %w", err)
		case <-ctx.Done():
			return fmt.Errorf("the server was not ready after %v: %w", s.startTimeout, err)
		case <-retry.C:
		}
	}
}

// probe connects with each protocol that the server speaks.
func (s *server) probe(ctx context.Context) error {
	if s.name != mosquittoName {
		if err := s.greet(ctx); err != nil || !s.addr.mqtt.IsValid() {
			return err
		}
	}
	c, err := dialMQTT(s.addr, "probe", 16)
	if err == nil {
		c.close()
	}
	return err
}

// greet does what each idle connection of the bench does, with a plain net.Conn
// so that it can give up with ctx.
func (s *server) greet(ctx context.Context) error {
	var dialer net.Dialer
	c, err := dialer.DialContext(ctx, "tcp", s.addr.String())
	if err != nil {
		return err
	}
	defer c.Close()
	if deadline, ok := ctx.Deadline(); ok {
		if err := c.SetDeadline(deadline); err != nil {
			return err
		}
	}
	r := bufio.NewReader(c)
	info, err := r.ReadString('\n')
	if err != nil {
		return err
	}
	if !strings.HasPrefix(info, "INFO ") {
		return fmt.Errorf("greeted with %q instead of INFO", info)
	}
	if s.addr.tls != nil {
		c = tls.Client(c, s.addr.tls)
		r.Reset(c)
	}
	if _, err := c.Write([]byte(s.addr.connectLine() + "SUB bench.ready 1\r\nPING\r\n")); err != nil {
		return err
	}
	for {
		line, err := r.ReadString('\n')
		switch {
		case err != nil:
			return err
		case strings.HasPrefix(line, "PONG"):
			return nil
		case strings.HasPrefix(line, "-ERR"):
			return errors.New(strings.TrimSpace(line))
		}
	}
}

// logTail returns the end of what the server printed.
func (s *server) logTail() string {
	const most = 2 << 10
	text, err := os.ReadFile(s.log)
	if err != nil {
		return err.Error()
	}
	return string(text[max(0, len(text)-most):])
}
