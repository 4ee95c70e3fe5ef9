package certs

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/core/config"
)

// notes is a Logger that keeps lines, and wakes who waits for one.
type notes struct {
	mu    sync.Mutex
	lines []string
	grown chan struct{}
}

func newNotes() *notes { return &notes{grown: make(chan struct{})} }

func (n *notes) add(level, format string, args ...any) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.lines = append(n.lines, level+" "+fmt.Sprintf(format, args...))
	close(n.grown)
	n.grown = make(chan struct{})
}

func (n *notes) Noticef(format string, args ...any) { n.add("INF", format, args...) }
func (n *notes) Warnf(format string, args ...any)   { n.add("WRN", format, args...) }
func (n *notes) Errorf(format string, args ...any)  { n.add("ERR", format, args...) }

// text is what was logged so far.
func (n *notes) text() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return strings.Join(n.lines, "\n")
}

// patience is how long a test waits for what is bound to happen.
const patience = 30 * time.Second

// await waits until as many lines hold text.
func (n *notes) await(t *testing.T, text string, count int) {
	t.Helper()
	deadline := time.After(patience)
	for {
		n.mu.Lock()
		found := strings.Count(strings.Join(n.lines, "\n"), text)
		grown := n.grown
		n.mu.Unlock()
		if found >= count {
			return
		}
		select {
		case <-grown:
		case <-deadline:
			t.Fatalf("%q was not logged:\n%s", text, n.text())
		}
	}
}

// options reads a configuration.
func options(t *testing.T, text string) *config.Options {
	t.Helper()
	file := filepath.Join(t.TempDir(), "c.conf")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	o, report, err := config.Load(file, os.LookupEnv)
	if err == nil {
		err = report.Err()
	}
	if err != nil {
		t.Fatal(err)
	}
	return o
}

// keeper is a Keeper under test, with what it told.
type keeper struct {
	*Keeper
	log     *notes
	revoked chan error
}

func newKeeper(t *testing.T, env Environment) *keeper {
	k := &keeper{log: newNotes(), revoked: make(chan error, 1)}
	env.Log, env.Revoked = k.log, func(err error) { k.revoked <- err }
	k.Keeper = NewKeeper(env)
	t.Cleanup(k.Close)
	return k
}

// apply puts a configuration into force and returns what listens.
func (k *keeper) apply(t *testing.T, text string) *tls.Config {
	t.Helper()
	o := options(t, text)
	change, err := k.Prepare(t.Context(), nil, o)
	if err != nil {
		t.Fatal(err)
	}
	change.Commit()
	return k.Config(o.Client.TLS)
}

// refusal is why a configuration cannot be prepared.
func (k *keeper) refusal(t *testing.T, text string) string {
	t.Helper()
	change, err := k.Prepare(t.Context(), nil, options(t, text))
	if err == nil {
		change.Abort()
		t.Fatal("accepted")
	}
	return err.Error()
}

// listen makes a listener of a configuration.
func listen(t *testing.T, text string) *tls.Config {
	t.Helper()
	return newKeeper(t, Environment{}).apply(t, text)
}

// block is a tls block of a pair and more fields.
func block(pair *certstest.Pair, more ...string) string {
	return "tls { " + strings.Join(append([]string{pair.Fields()}, more...), ", ") + " }\n"
}

// authorities is the field ca_file.
func authorities(a *certstest.Authority) string { return fmt.Sprintf("ca_file: %q", a.File) }

// met is what both sides say of a handshake over a socket.
type met struct {
	client, server           error
	clientState, serverState tls.ConnectionState
}

// meet connects a client to a server and exchanges a byte in each direction, so
// that either has heard of the other's verdict.
func meet(t *testing.T, server, client *tls.Config) met {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	var m met
	served := make(chan struct{})
	go func() {
		defer close(served)
		raw, err := l.Accept()
		if err != nil {
			m.server = err
			return
		}
		conn := tls.Server(raw, server)
		defer conn.Close()
		m.serverState, m.server = exchange(t.Context(), conn)
	}()
	raw, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	conn := tls.Client(raw, client)
	m.clientState, m.client = exchange(t.Context(), conn)
	conn.Close()
	<-served
	return m
}

func exchange(ctx context.Context, conn *tls.Conn) (tls.ConnectionState, error) {
	err := conn.HandshakeContext(ctx)
	if err == nil {
		_, err = conn.Write([]byte{1})
	}
	if err == nil {
		_, err = io.ReadFull(conn, make([]byte, 1))
	}
	return conn.ConnectionState(), err
}

// want checks how a handshake ends: fault is part of the server's error, or "" for
// a good end.
func (m met) want(t *testing.T, name, fault string) {
	t.Helper()
	switch {
	case fault == "" && (m.client != nil || m.server != nil):
		t.Errorf("%s: the client has %v, the server %v", name, m.client, m.server)
	case fault != "" && (m.client == nil || m.server == nil || !strings.Contains(m.server.Error(), fault)):
		t.Errorf("%s: the client has %v, the server %v, want %q", name, m.client, m.server, fault)
	}
}

func TestReload(t *testing.T) {
	ca := certstest.NewAuthority(t, "root")
	pair := ca.Issue(t, certstest.Localhost())
	text := block(pair)
	k := newKeeper(t, Environment{})
	first := k.apply(t, text)
	shown := func(c *tls.Config) string {
		m := meet(t, c, ca.Client(nil))
		m.want(t, "handshake", "")
		return m.clientState.PeerCertificates[0].SerialNumber.String()
	}
	before := pair.Certificate.Leaf.SerialNumber.String()
	if got := shown(first); got != before {
		t.Fatalf("shows %s", got)
	}
	if k.apply(t, text) != first {
		t.Error("the same files make another configuration, so that no session can be resumed")
	}
	pair.Renew(t, ca.Issue(t, certstest.Localhost()))
	o := options(t, text)
	change, err := k.Prepare(t.Context(), nil, o)
	if err != nil {
		t.Fatal(err)
	}
	if got := shown(k.Monitoring()); got != before {
		t.Errorf("before commit shows %s", got)
	}
	prepared := k.Config(o.Client.TLS)
	change.Commit()
	for name, c := range map[string]*tls.Config{"prepared": prepared, "in force": k.Config(o.Client.TLS), "monitoring": k.Monitoring()} {
		if got := shown(c); got != pair.Certificate.Leaf.SerialNumber.String() {
			t.Errorf("%s: shows %s", name, got)
		}
	}
}

func TestReloadRefusedOrAborted(t *testing.T) {
	ca := certstest.NewAuthority(t, "root")
	pair, other := ca.Issue(t, certstest.Localhost()), ca.Issue(t, certstest.Localhost())
	k := newKeeper(t, Environment{})
	before := options(t, block(pair))
	change, err := k.Prepare(t.Context(), nil, before)
	if err != nil {
		t.Fatal(err)
	}
	change.Commit()
	inForce := k.Config(before.Client.TLS)
	if got := k.refusal(t, "ocsp: { mode: always }\n"+block(other, authorities(ca))); !strings.Contains(got, "no available OCSP responders") {
		t.Errorf("refused with %s", got)
	}
	aborted := options(t, block(other))
	if change, err = k.Prepare(t.Context(), before, aborted); err != nil {
		t.Fatal(err)
	}
	change.Abort()
	if k.Config(aborted.Client.TLS) != nil || k.Config(before.Client.TLS) != inForce {
		t.Error("the aborted configuration is still there, or the one in force is not")
	}
	m := meet(t, k.Monitoring(), ca.Client(nil))
	if m.want(t, "monitoring", ""); m.clientState.PeerCertificates[0].SerialNumber.Cmp(pair.Certificate.Leaf.SerialNumber) != 0 {
		t.Error("the aborted certificate is shown")
	}
}

// TLS is switched on and off.
func TestReloadWithout(t *testing.T) {
	ca := certstest.NewAuthority(t, "root")
	k := newKeeper(t, Environment{})
	if c := k.apply(t, "port: 4222\n"); c != nil {
		t.Error("TLS without a tls block")
	}
	meet(t, k.Monitoring(), ca.Client(nil)).want(t, "without", errNoTLS.Error())
	meet(t, k.apply(t, block(ca.Issue(t, certstest.Localhost()))), ca.Client(nil)).want(t, "with", "")
	k.apply(t, "port: 4222\n")
	meet(t, k.Monitoring(), ca.Client(nil)).want(t, "without again", errNoTLS.Error())
}

// A session must not bring in who would not get in any more.
func TestResumptionAfterReload(t *testing.T) {
	ca, other := certstest.NewAuthority(t, "root"), certstest.NewAuthority(t, "other")
	pair := ca.Issue(t, certstest.Localhost())
	client := ca.Client(ca.Issue(t, certstest.Named("CN=client")))
	client.ClientSessionCache = tls.NewLRUClientSessionCache(8)
	k := newKeeper(t, Environment{})
	trusting := block(pair, authorities(ca), "verify: true")
	c := k.apply(t, trusting)
	meet(t, c, client).want(t, "first", "")
	again := meet(t, k.apply(t, trusting), client)
	if again.want(t, "again", ""); !again.serverState.DidResume {
		t.Error("the session was not resumed")
	}
	meet(t, k.apply(t, block(pair, authorities(other), "verify: true")), client).want(t, "other authority", "unknown authority")
	pinned := fmt.Sprintf("pinned_certs: [ %q ]", pair.Pin())
	meet(t, k.apply(t, block(pair, authorities(ca), "verify: true", pinned)), client).want(t, "pinned", "not pinned")
}

func TestWarnings(t *testing.T) {
	ca := certstest.NewAuthority(t, "root")
	k := newKeeper(t, Environment{})
	k.apply(t, block(ca.Issue(t, certstest.Expired()), fmt.Sprintf("pinned_certs: [ %q ]", strings.Repeat("ab", 32))))
	for _, line := range []string{"expired on", "pinned_certs without verify"} {
		if !strings.Contains(k.log.text(), line) {
			t.Errorf("no warning %q:\n%s", line, k.log.text())
		}
	}
}

func TestAReloadRefusesAFileThatHasBeenDamaged(t *testing.T) {
	t.Parallel()
	ca := certstest.NewAuthority(t, "root")
	pair := ca.Issue(t, certstest.Localhost())
	whole, err := os.ReadFile(pair.CertFile)
	if err != nil {
		t.Fatal(err)
	}
	for _, layout := range []string{
		"tls { cert_file: %[1]q, key_file: %[2]q }",
		"tls { certs: [{ cert_file: %[1]q, key_file: %[2]q }] }",
		"tls { cert_file: %[3]q, key_file: %[2]q, ca_file: %[1]q }",
		"cluster { port: -1, tls { cert_file: %[1]q, key_file: %[2]q } }",
		`leafnodes { remotes: [{ url: "tls://localhost", tls { ca_file: %[1]q } }] }`,
	} {
		file := filepath.Join(t.TempDir(), "chain.pem")
		write := func(last []byte) {
			if err := os.WriteFile(file, slices.Concat(whole, last), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		text := fmt.Sprintf(layout, file, pair.KeyFile, pair.CertFile)
		complaint := file + " has an incomplete or malformed PEM block"
		running := newKeeper(t, Environment{})
		write(whole)
		running.apply(t, text)
		write(whole[:len(whole)/2])
		if got := running.refusal(t, text); !strings.Contains(got, complaint) {
			t.Errorf("%s: refused with %s", layout, got)
		}

		startedWithDamage := newKeeper(t, Environment{})
		startedWithDamage.apply(t, text)
		startedWithDamage.apply(t, text)
		if log := startedWithDamage.log.text(); strings.Count(log, complaint) != 1 {
			t.Errorf("%s: logged %q", layout, log)
		}
		write(whole)
		startedWithDamage.apply(t, text)
	}
}
