//go:build simulation

package simulation

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/auth-drivers/userpass"
	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/cmd/program"
	"github.com/trellismq/trellis/plugins/transforms/rule"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/server/node"
	"github.com/trellismq/trellis/server/standard"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
	"github.com/trellismq/trellis/storage-drivers/memory"
	"github.com/trellismq/trellis/storage-drivers/tiered"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wrongclock"
)

// server is a machine with a service manager, which starts the daemon whenever no fault holds it down.
type server struct {
	w     *world
	name  string
	dir   string
	clock wrongclock.Clock

	mu      sync.Mutex
	process *process // nil while none runs
	holds   int
	excuses int // faults in effect under which the daemon may refuse to run

	lastProblem atomic.Value // the latest warning or error in its log
	wrongBucket atomic.Bool  // for the next start
	restarting  atomic.Bool  // from a planned stop until it has all its connections again
	diskState   atomic.Int32
	powerLosses atomic.Int32
	pauses      atomic.Int32 // in effect
}

// process is one run of the daemon. Goroutines cannot be killed, so a killed process is cut off from the network and
// the object service and told to stop. What it writes from then on is discarded.
type process struct {
	server  *server
	host    *vnet.Host
	signals chan os.Signal
	cancel  context.CancelFunc
	disks   *disks

	wrongBucket bool

	ready    atomic.Bool
	killed   atomic.Bool
	mayExit  atomic.Bool
	stopping atomic.Bool
}

func (s *server) String() string { return s.name }

func (s *server) supervise() {
	for ; ; time.Sleep(poll) {
		ctx, p := s.newProcess()
		if p == nil {
			continue
		}
		s.w.logf("%s starts", s)
		code := program.Run(node.WithHooks(ctx, p.hooks()), program.Process{
			Args: []string{"-c", s.writeConfig()}, Stdout: p, Stderr: p, Signals: p.signals,
			Environment: func(string) (string, bool) { return "", false },
		}, standard.With(p.drivers())...)
		s.reap(p, code)
		if !p.stopping.Load() {
			time.Sleep(time.Second)
		}
	}
}

// newProcess returns nil while the server is held down.
func (s *server) newProcess() (context.Context, *process) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.holds > 0 {
		return nil, nil
	}
	ctx, cancel := context.WithCancel(context.Background())
	s.process = &process{
		server: s, host: s.w.network.Host(s.name), signals: make(chan os.Signal, 8), cancel: cancel, disks: newDisks(s),
		wrongBucket: s.wrongBucket.Load(),
	}
	s.process.mayExit.Store(s.excuses > 0)
	return ctx, s.process
}

func (s *server) reap(p *process, code int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	lacksDatabase := !p.ready.Load() && !s.w.clustered() && s.w.database.isDown() // a cluster starts without it
	excused := p.killed.Load() || p.mayExit.Load() || lacksDatabase
	if !excused && (code != 0 || !p.stopping.Load()) {
		s.w.violate(exited, "%s, with code %d: %v", s, code, s.lastProblem.Load())
	}
	s.w.tracef("%s has exited", s)
	p.kill(faulty.LoseNothing())
	p.disks.remains.writeTo(s.dir)
	s.process = nil
}

func (p *process) drivers() daemon.Drivers {
	stores := []storage.Driver{fileDriver{disks: p.disks}, memory.Driver{}}
	transforms := []transform.Driver{rule.Driver{}}
	for _, s := range scripts {
		transforms = append(transforms, s)
	}
	return daemon.Drivers{
		Auth:      []auth.Driver{userpass.Driver{}, policyDriver{w: p.server.w}},
		Storage:   append(stores, tiered.New(stores, objectClient{p.server.w.objects, p}), databaseDriver{p}),
		Transform: transforms,
	}
}

// logKind finds the first words of a log line about stored data.
var logKind = regexp.MustCompile(`\] ([A-Za-z ]{1,24}).* (?:stream|group|store|transform)=`)

var catchUpLine = regexp.MustCompile(`is catching up group=APP/(\w+)`)

// Write takes the daemon's log.
func (p *process) Write(text []byte) (int, error) {
	if s := p.server; !p.killed.Load() {
		s.w.tracef("%s %s", s, text)
		if kind := logKind.FindSubmatch(text); kind != nil {
			s.w.moments.note(s, logLine, string(kind[1]))
		}
		if stream := catchUpLine.FindSubmatch(text); stream != nil {
			p.disks.copying.Store(new(idField(string(stream[1]))))
		}
		if bytes.Contains(text, []byte("Server is ready")) {
			p.ready.Store(true)
		}
		if !bytes.Contains(text, []byte("[INF]")) {
			s.lastProblem.Store(string(text))
			s.w.drops.readLog(p, text)
		}
	}
	return len(text), nil
}

func (p *process) kill(loss faulty.Loss) {
	if p.killed.Swap(true) {
		return
	}
	if loss == faulty.LoseNothing() {
		p.host.Kill()
	} else {
		p.host.Unplug()
		p.server.powerLosses.Add(1)
	}
	p.disks.crash(loss)
	p.server.w.loseMemory(p.server)
	p.cancel()
}

// hold keeps the server from starting until release, and calls end with its process, if it has one.
func (s *server) hold(end func(*process)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.holds++
	if s.process != nil {
		s.process.stopping.Store(true)
		end(s.process)
	}
}

// kill ends the process at once, and holds the server down.
func (s *server) kill(loss faulty.Loss) { s.hold(func(p *process) { p.kill(loss) }) }

func (s *server) release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.holds--
}

func (s *server) running() *process {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.process
}

func (p *process) signal(signal os.Signal) {
	select {
	case p.signals <- signal:
	default:
	}
}

// awaitExit waits until the files of a server that is held down may be changed.
func (s *server) awaitExit() {
	s.w.await(s.name+" to exit", func() error {
		if s.running() != nil {
			return errors.New("it still runs")
		}
		return nil
	})
}

func killAll(servers []*server, loss faulty.Loss) {
	for _, s := range servers {
		s.kill(loss)
	}
}

// changeAndStart changes the files of servers that are held down, and releases them together.
func changeAndStart(servers []*server, change func(*server)) {
	for _, s := range servers {
		s.awaitExit()
		change(s)
	}
	for _, s := range servers {
		s.release()
	}
}

// excuse allows the daemon to exit, or to refuse its start, until end is called.
func (s *server) excuse() (end func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.excuses++
	if s.process != nil {
		s.process.mayExit.Store(true)
	}
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.excuses--
	}
}

// healthy asks /healthz.
func (s *server) healthy() error {
	_, err := s.get("/healthz")
	return err
}

// get reads a page of the monitoring port.
func (s *server) get(path string) ([]byte, error) {
	client := s.w.network.Host(clientHost).HTTPClient()
	defer client.CloseIdleConnections()
	client.Timeout = requestTimeout
	response, err := client.Get("http://" + s.name + ":8222" + path)
	if err != nil {
		return nil, fmt.Errorf("%w, after %v", err, s.lastProblem.Load())
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s", s, body)
	}
	return body, err
}
