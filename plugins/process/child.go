package process

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-plugin/runner"
)

// child is a plugin's process. It implements go-plugin's runner.
type child struct {
	command *exec.Cmd
	limits  limits
	log     *slog.Logger
	stdin   io.Closer // the process ends when it is closed
	line    *io.PipeReader
	stdout  *handshake
	stderr  *output
	sockets string // folder

	start   context.Context // while the plugin starts
	started func() bool     // detaches the process from start
	group   group
	exited  chan struct{} // closed when the process has ended
	err     error         // the exit error; written before exited is closed
	killed  atomic.Bool   // by the broker
	ending  sync.Once
}

var _ runner.Runner = (*child)(nil)

// newChild prepares a process with an environment. sockets is the folder in which it may listen.
// The process is killed when start ends before started was called.
func newChild(start context.Context, p *program, environment []string, sockets string) (*child, error) {
	read, write := io.Pipe()
	c := &child{
		command: command(p.path, p.args), limits: p.limits, log: p.log, line: read, sockets: sockets,
		stderr: p.newOutput(), start: start, exited: make(chan struct{}),
	}
	c.stdout = &handshake{to: write, rest: p.newOutput()}
	c.command.Env = environment
	c.command.Stdout, c.command.Stderr = c.stdout, c.stderr
	c.command.WaitDelay = time.Second // its own children may hold the pipes open
	c.command.SysProcAttr = attributes()
	stdin, err := c.command.StdinPipe()
	c.stdin = stdin
	return c, err
}

// Start implements runner.Runner.
func (c *child) Start(context.Context) error {
	if err := startOnLastingThread(c.command); err != nil {
		close(c.exited)
		return err
	}
	c.group = newGroup(c.command.Process, c.log)
	if err := c.limits.apply(c.command.Process.Pid); err != nil {
		c.log.Warn("Could not apply resource limits to the plugin", "error", err)
	}
	go func() {
		c.err = c.group.wait(c.command)
		if c.stdout.said { // otherwise the error of the start quotes the rest
			c.stdout.rest.flush()
		}
		c.stderr.flush()
		close(c.exited)
		_ = c.stdout.to.Close()
	}()
	c.started = context.AfterFunc(c.start, func() { _ = c.Kill(context.Background()) })
	return nil
}

// Wait implements runner.Runner.
func (c *child) Wait(context.Context) error {
	<-c.exited
	return c.err
}

// Kill implements runner.Runner.
func (c *child) Kill(context.Context) error {
	select {
	case <-c.exited:
	default:
		c.killed.Store(true)
		c.group.kill()
	}
	return nil
}

// exitTimeout is how long a process may take to exit after it was asked to.
const exitTimeout = 3 * time.Second

// end asks the process to exit and waits for it, killing it if necessary.
func (c *child) end() {
	c.ending.Do(func() {
		_ = c.stdin.Close()
		c.group.terminate()
		select {
		case <-c.exited:
		case <-time.After(exitTimeout):
			c.log.Warn("Plugin did not exit, killing it", "pid", c.ID())
			c.group.kill()
		}
	})
	<-c.exited
}

// Stdout implements runner.Runner. It yields only the handshake line.
func (c *child) Stdout() io.ReadCloser { return c.line }

// Stderr implements runner.Runner. It is empty, because the broker logs that output itself.
func (*child) Stderr() io.ReadCloser { return io.NopCloser(strings.NewReader("")) }

// Name implements runner.Runner.
func (c *child) Name() string { return c.command.Path }

// ID implements runner.Runner.
func (c *child) ID() string {
	if c.command.Process == nil {
		return ""
	}
	return strconv.Itoa(c.command.Process.Pid)
}

// Diagnose implements runner.Runner.
func (*child) Diagnose(context.Context) string { return "" }

// PluginToHost implements runner.Runner: both sides see the same addresses.
func (*child) PluginToHost(network, address string) (string, string, error) {
	return network, address, nil
}

// HostToPlugin implements runner.Runner.
func (*child) HostToPlugin(network, address string) (string, string, error) {
	return network, address, nil
}

// errExited is the reason for a process that exited with status 0.
var errExited = errors.New("process exited")

// reason waits for the process to exit, and returns why it did.
func (c *child) reason() error {
	<-c.exited
	err := c.err
	if err == nil || errors.Is(err, exec.ErrWaitDelay) {
		err = errExited
	}
	if said := c.stderr.last(); said != "" {
		return fmt.Errorf("%w: %s", err, said)
	}
	return err
}

// forget removes the process's socket directory.
func (c *child) forget() { _ = os.RemoveAll(c.sockets) }
