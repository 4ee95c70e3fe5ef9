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

// accepted are the controls that the manager may send; it sends those that are not
// of the system, such as controlReopen, to every service.
const accepted = svc.AcceptStop | svc.AcceptShutdown | svc.AcceptParamChange

// control is what the service manager asks for, in the form of a signal.
type control svc.Cmd

// Signal implements os.Signal.
func (control) Signal() {}

// String names the word of --signal that asks for the same.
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
	// plainVariable is "1" where a process is none although it looks like one, as in
	// a container.
	plainVariable = "NATS_DOCKERIZED"
	// delayVariable is how long a start may take, as a duration.
	delayVariable = "NATS_STARTUP_DELAY"
)

// usualStart is how long a start may take if nothing else is said.
const usualStart = 10 * time.Second

// supervise runs the program, as a service if the service manager started it.
func supervise(p Process, modules []module.Module) int {
	if p.variable(plainVariable) == "1" {
		return Run(context.Background(), p, modules...)
	}
	isService, err := svc.IsWindowsService()
	if err != nil {
		return p.fail(fmt.Errorf("cannot tell whether this is a service: %w", err))
	}
	if !isService {
		return Run(context.Background(), p, modules...)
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

// eventWriter writes to the event log what would be read on a terminal.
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
	code    int // what the program returned
}

// Execute implements svc.Handler: it runs the program until it ends, passes on what
// the manager asks for, and tells the manager how far it is.
func (s *service) Execute(_ []string, requests <-chan svc.ChangeRequest, status chan<- svc.Status) (specific bool, code uint32) {
	patience := s.process.startDelay()
	status <- svc.Status{State: svc.StartPending, WaitHint: uint32(patience.Milliseconds())}
	ctx, abandon := context.WithCancel(context.Background())
	defer abandon()
	signals, ready, ended := make(chan os.Signal, pendingSignals), make(chan struct{}), make(chan int, 1)
	p := s.process
	p.Signals = signals
	p.Ready = func() { close(ready) }
	go func() { ended <- Run(ctx, p, s.modules...) }()
	starting, late := ready, time.After(patience)
	for {
		select {
		case <-starting:
			starting, late = nil, nil
			status <- svc.Status{State: svc.Running, Accepts: accepted}
		case <-late:
			fmt.Fprintf(p.Stderr, "%s: not ready within %s; %s allows for more\n", name, patience, delayVariable)
			abandon()
		case s.code = <-ended:
			if starting != nil { // nobody could have asked for it
				s.code = exitFailed
			}
			return s.code != exitOK, uint32(s.code)
		case r := <-requests:
			answer(r, signals, status)
		}
	}
}

// answer passes a request of the manager on to the server.
func answer(r svc.ChangeRequest, signals chan<- os.Signal, status chan<- svc.Status) {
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

// startDelay is how long a start may take.
func (p Process) startDelay() time.Duration {
	if delay, err := time.ParseDuration(p.variable(delayVariable)); err == nil && delay > 0 {
		return delay
	}
	return usualStart
}
