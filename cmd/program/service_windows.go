package program

import (
	"context"
	"fmt"
	"os"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/windows/svc"
	"golang.org/x/sys/windows/svc/eventlog"

	"github.com/trellismq/trellis/cmd/program/internal/earlysignal"
	"github.com/trellismq/trellis/plugins/module"
)

// actions maps signals and service controls to actions.
var actions = map[os.Signal]action{
	os.Interrupt:    actionQuit,
	syscall.SIGTERM: actionTerm,

	control(svc.Stop):        actionQuit,
	control(svc.Shutdown):    actionQuit,
	control(svc.ParamChange): actionReload,
	control(controlReopen):   actionReopen,
	control(controlLameDuck): actionLameDuck,
}

// accepted lists the standard controls that the service accepts. User-defined ones, such as controlReopen, are always
// delivered.
const accepted = svc.AcceptStop | svc.AcceptShutdown | svc.AcceptParamChange

// control is a service control as an os.Signal.
type control svc.Cmd

// Signal implements os.Signal.
func (control) Signal() {}

// String returns the matching argument of --signal.
func (c control) String() string {
	switch svc.Cmd(c) {
	case svc.Stop:
		return "stop"
	case svc.Shutdown:
		return "shutdown"
	case svc.ParamChange:
		return "reload"
	case controlReopen:
		return "reopen"
	case controlLameDuck:
		return "ldm"
	}
	return fmt.Sprintf("control %d", c)
}

// The environment of a service.
const (
	// plainVariable is "1" for a process that only looks like a service, as in a container.
	plainVariable = "NATS_DOCKERIZED"
	// delayVariable sets the startup timeout, as a duration.
	delayVariable = "NATS_STARTUP_DELAY"
)

// defaultStartDelay is the default startup timeout.
const defaultStartDelay = 10 * time.Second

// supervise runs the program, as a service if the service manager started it.
func supervise(p Process, modules []module.Module) int {
	if p.variable(plainVariable) == "1" {
		return runInConsole(p, modules)
	}
	isService, err := svc.IsWindowsService()
	if err != nil {
		return p.fail(fmt.Errorf("cannot tell whether this is a service: %w", err))
	}
	if !isService {
		return runInConsole(p, modules)
	}
	// A service has no standard error.
	if events, err := eventlog.Open(serviceName); err == nil {
		defer events.Close()
		p.Stderr = eventWriter{events}
	}
	s := &service{process: p, modules: modules}
	if err := svc.Run(serviceName, s); err != nil {
		return p.fail(err)
	}
	return s.code
}

// eventWriter redirects standard error to the event log.
type eventWriter struct{ log *eventlog.Log }

// Write implements io.Writer.
func (w eventWriter) Write(text []byte) (int, error) {
	const eventID = 1
	return len(text), w.log.Info(eventID, strings.ReplaceAll(string(text), "\x00", `\x00`))
}

// service is the program under the service manager.
type service struct {
	process Process
	modules []module.Module
	code    int // the exit code
}

// Execute implements svc.Handler. It runs the program until it ends, forwards controls to it, and reports its status to
// the manager.
func (s *service) Execute(
	_ []string, requests <-chan svc.ChangeRequest, status chan<- svc.Status,
) (specific bool, code uint32) {
	timeout := s.process.startDelay()
	status <- svc.Status{State: svc.StartPending, WaitHint: uint32(timeout.Milliseconds())}
	ctx, abandon := context.WithCancel(context.Background())
	defer abandon()
	signals := make(chan os.Signal, earlysignal.Pending)
	ready := make(chan struct{})
	ended := make(chan int, 1)
	p := s.process
	p.Signals = signals
	p.Ready = func() { close(ready) }
	go func() { ended <- Run(ctx, p, s.modules...) }()
	starting, late := ready, time.After(timeout)
	for {
		select {
		case <-starting:
			starting, late = nil, nil
			status <- svc.Status{State: svc.Running, Accepts: accepted}
		case <-late:
			fmt.Fprintf(p.Stderr, "%s: not ready within %s; %s allows for more\n", name, timeout, delayVariable)
			abandon()
		case s.code = <-ended:
			if starting != nil { // no stop can have been requested yet
				s.code = exitFailed
			}
			return s.code != exitOK, uint32(s.code)
		case r := <-requests:
			forwardControl(r, signals, status)
		}
	}
}

// forwardControl passes a request of the manager to the server.
func forwardControl(r svc.ChangeRequest, signals chan<- os.Signal, status chan<- svc.Status) {
	switch r.Cmd {
	case svc.Interrogate:
		status <- r.CurrentStatus
		return
	case svc.Stop, svc.Shutdown:
		status <- svc.Status{State: svc.StopPending}
	}
	if _, known := actions[control(r.Cmd)]; known {
		signals <- control(r.Cmd)
	}
}

// startDelay returns the startup timeout.
func (p Process) startDelay() time.Duration {
	if delay, err := time.ParseDuration(p.variable(delayVariable)); err == nil && delay > 0 {
		return delay
	}
	return defaultStartDelay
}
