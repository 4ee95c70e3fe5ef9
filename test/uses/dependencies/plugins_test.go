//go:build unix

package dependencies

import (
	"crypto/rand"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/relay"
	"github.com/trellismq/trellis/test/kit/shortdir"
)

// contract is how a plugin is used, wherever it runs. Each server gives it settings of its own.
type contract struct {
	name string
	// command replaces the test's own plugin.
	command []string
	// use returns the dependency without its outages. place returns the options that say where the plugin is.
	use func(place func(*broker) string) *dependency
}

var authPlugin = contract{name: "auth", use: func(place func(*broker) string) *dependency {
	own := func(b *broker) nats.Option { return nats.UserInfo(b.name, "secret") }
	return &dependency{
		finding: "auth:users",
		config: func(b *broker) string {
			const entry = `auth: [{ %s, config { users: [{ user: %s, password: secret }] } }]`
			return fmt.Sprintf(entry, place(b), b.name)
		},
		work: func(b *broker) error {
			if err := b.logIn(own(b)); err != nil {
				return err
			}
			other := strangerName
			if b.name == strangerName {
				other = "n0"
			}
			return b.refuses("the user of another server", nats.UserInfo(other, "secret"))
		},
		verifyUpgraded: func(b *broker) error {
			if err := b.logIn(own(b)); err != nil {
				return err
			}
			return b.refuses("a client that the new version refuses", own(b), nats.Name(forbidden))
		},
	}
}}

var transformPlugin = contract{name: "transform", use: func(place func(*broker) string) *dependency {
	// pass publishes payloads, of which only the last may arrive.
	pass := func(b *broker, payloads ...string) error {
		return b.with(func(nc *nats.Conn) error {
			sub, err := nc.SubscribeSync(">")
			if err != nil {
				return err
			}
			for _, payload := range payloads {
				_ = nc.Publish("in", []byte(payload)) // then nothing arrives
			}
			for {
				m, err := sub.NextMsg(attempt / 5)
				switch {
				case err != nil:
					return err
				case string(m.Data) == forbidden:
					b.cluster.t.Fatalf("%s has passed a message that the new version drops", b.name)
				case string(m.Data) != payloads[len(payloads)-1]: // of an earlier attempt
				case m.Subject != "out."+b.name:
					b.cluster.t.Fatalf("%s has delivered a message on %s", b.name, m.Subject)
				default:
					return nil
				}
			}
		})
	}
	return &dependency{
		finding: "transform:tag",
		config: func(b *broker) string {
			const entry = `transforms: [{ name: tag, on: publish, subjects: in, emit: "out.*", timeout: %q
				%s, config { subject: "out.%s" } }]`
			return fmt.Sprintf(entry, timeout, place(b), b.name)
		},
		work:           func(b *broker) error { return pass(b, rand.Text()) },
		verifyUpgraded: func(b *broker) error { return pass(b, forbidden, rand.Text()) },
	}
}}

var storePlugin = contract{name: "storage", use: func(place func(*broker) string) *dependency {
	work := newLedger().work
	return &dependency{
		finding: "store:main", stream: true, work: work, verifyUpgraded: work,
		config: func(b *broker) string {
			return fmt.Sprintf(`storage { main { %s, config { dir: %q } } }`, place(b), filepath.Join(b.dir, "main"))
		},
	}
}}

// commandIn returns the command of the plugin whose behaviour the files in dir decide.
func (c contract) commandIn(t *testing.T, dir string) []string {
	if c.command != nil {
		return c.command
	}
	self, err := os.Executable()
	must(t, err)
	return []string{self, pluginArgument, c.name, dir}
}

func (c contract) asProcess(t *testing.T) *dependency {
	p := &processes{t: t, dir: t.TempDir()}
	command := c.commandIn(t, p.dir)
	program := filepath.Join(p.dir, "users") // which names an authenticator
	must(t, os.Symlink(command[0], program))
	d := c.use(func(b *broker) string {
		const place = `process: %q, args: ["%s"], start_timeout: %q`
		return fmt.Sprintf(place, program, strings.Join(command[1:], `", "`), 2*b.timeout)
	})
	d.outages = p
	d.program = program
	d.upgrade = func(marks ...string) {
		for _, name := range append(marks, upgraded) {
			p.mark(name)
		}
		p.signal(syscall.SIGKILL)
	}
	return d
}

// processes are the outages of a plugin that the servers start.
type processes struct {
	t   *testing.T
	dir string
}

func (p *processes) mark(name string) {
	must(p.t, os.WriteFile(filepath.Join(p.dir, name), nil, 0o600))
}

func (p *processes) started() []string {
	files, err := filepath.Glob(filepath.Join(p.dir, "pid-*"))
	must(p.t, err)
	return files
}

// lastStart returns when the newest plugin started.
func (p *processes) lastStart() (last time.Time) {
	for _, file := range p.started() {
		if info, err := os.Stat(file); err == nil && info.ModTime().After(last) {
			last = info.ModTime()
		}
	}
	return last
}

// signal signals the plugins that still run. Their IDs may have been given to other processes, so it checks the
// arguments too.
func (p *processes) signal(sig syscall.Signal) {
	for _, file := range p.started() {
		id := strings.TrimPrefix(filepath.Base(file), "pid-")
		if !strings.Contains(argumentsOf(id), p.dir) {
			continue
		}
		pid, err := strconv.Atoi(id)
		must(p.t, err)
		_ = syscall.Kill(pid, sig) // it may have just exited
	}
}

// argumentsOf returns the command line of a process, or "" if it has exited.
func argumentsOf(pid string) string {
	text, err := os.ReadFile("/proc/" + pid + "/cmdline")
	if err != nil {
		text, _ = exec.Command("ps", "-ww", "-o", "args=", "-p", pid).Output()
	}
	return string(text)
}

func (p *processes) Refuse() {
	p.mark(crashes)
	p.signal(syscall.SIGKILL)
}

func (p *processes) Drop() {
	p.mark(hangs)
	p.signal(syscall.SIGSTOP)
	for _, file := range p.started() { // on a busy machine, a process can still answer after the signal was sent
		id := strings.TrimPrefix(filepath.Base(file), "pid-")
		poll.Until(p.t, func() error {
			status, _ := os.ReadFile("/proc/" + id + "/status") // only Linux has it
			isOurs := len(status) > 0 && strings.Contains(argumentsOf(id), p.dir)
			if isOurs && !strings.Contains(string(status), "State:\tT") {
				p.signal(syscall.SIGSTOP) // it may have started meanwhile
				return fmt.Errorf("process %s has not stopped", id)
			}
			return nil
		})
	}
}

func (p *processes) Restore() {
	must(p.t, os.RemoveAll(filepath.Join(p.dir, crashes)))
	must(p.t, os.RemoveAll(filepath.Join(p.dir, hangs)))
	p.signal(syscall.SIGCONT)
}

func (p *processes) Forget() { p.t.Fatal("a process has no network connection") }

func (p *processes) Accepted() int { return len(p.started()) }

// listener is a plugin that the test has started.
type listener struct {
	t       *testing.T
	command []string
	address string
	running *exec.Cmd
}

func listen(t *testing.T, command []string, address string, flags ...string) *listener {
	l := &listener{t: t, address: address}
	l.command = slices.Concat(command, []string{"listen", "-address", address}, flags)
	t.Cleanup(l.stop)
	l.start()
	return l
}

func (l *listener) start() {
	if l.running != nil {
		return
	}
	l.running = exec.Command(l.command[0], l.command[1:]...)
	must(l.t, l.running.Start())
	network, address := "tcp", l.address
	if socket, isSocket := strings.CutPrefix(address, "unix:"); isSocket {
		network, address = "unix", socket
	}
	poll.Until(l.t, func() error {
		conn, err := net.Dial(network, address)
		if err == nil {
			conn.Close()
		}
		return err
	})
}

func (l *listener) signal(sig syscall.Signal) { must(l.t, l.running.Process.Signal(sig)) }

func (l *listener) stop() {
	if l.running != nil {
		_ = l.running.Process.Kill()
		_ = l.running.Wait() // reports the signal
		l.running = nil
	}
}

func (c contract) asRemote(t *testing.T) *dependency {
	dir := t.TempDir()
	command, files, own := c.commandIn(t, dir), newCredentials(t), newCredentials(t)
	files.addTLS(func(ca *certstest.Authority, pair *certstest.Pair) {
		own.copy("ca.pem", ca.File)
		own.copy("cert.pem", pair.CertFile)
		own.copy("key.pem", pair.KeyFile)
	})
	plugin := listen(t, command, freeport.Addr(t),
		"-ca", own.path("ca.pem"), "-cert", own.path("cert.pem"), "-key", own.path("key.pem"))
	network := relay.NewFaulty(t, plugin.address)
	place := fmt.Sprintf("address: %q, tls { %s }", network.Addr, files.tlsOptions())
	d := c.use(func(b *broker) string { return fmt.Sprintf("%s, start_timeout: %q", place, 2*b.timeout) })
	nameAfter := func(address string) { // an authenticator is named after its address
		if c.name == "auth" {
			base := filepath.Base(address)
			d.finding = "auth:" + strings.TrimSuffix(base, filepath.Ext(base))
		}
	}
	nameAfter(network.Addr)
	d.outages = network
	d.credentials = files
	d.upgrade = func(marks ...string) {
		plugin.stop()
		for _, name := range append(marks, upgraded) {
			must(t, os.WriteFile(filepath.Join(dir, name), nil, 0o600))
		}
		plugin.start()
	}
	d.double = func() (instances []*listener) {
		sockets := []string{filepath.Join(shortdir.New(t), "s"), filepath.Join(shortdir.New(t), "s")}
		for _, socket := range sockets {
			instances = append(instances, listen(t, command, "unix:"+socket))
		}
		front := relay.Balance(t, sockets...)
		place = fmt.Sprintf(`address: "unix:%s"`, front)
		nameAfter(front)
		return instances
	}
	return d
}
