package program

import (
	"os"
	"regexp"
	"testing"
	"time"

	"golang.org/x/sys/windows/svc"

	"github.com/trellismq/trellis/test/kit/transcript"
)

// managed is a service run by a test in the place of the manager.
type managed struct {
	t        *testing.T
	stderr   *transcript.Transcript
	requests chan svc.ChangeRequest
	status   chan svc.Status
	ended    chan uint32
}

func manage(t *testing.T, environment map[string]string, args ...string) *managed {
	t.Helper()
	m := &managed{t: t, stderr: transcript.New(), requests: make(chan svc.ChangeRequest), status: make(chan svc.Status), ended: make(chan uint32, 1)}
	s := &service{modules: modules, process: Process{
		Args: args, Stdout: m.stderr, Stderr: m.stderr,
		Environment: func(name string) (string, bool) {
			value, found := environment[name]
			return value, found
		},
	}}
	go func() {
		_, code := s.Execute(nil, m.requests, m.status)
		m.ended <- code
	}()
	m.await(svc.StartPending)
	return m
}

// await returns the next status, which is to be of a state.
func (m *managed) await(state svc.State) svc.Status {
	m.t.Helper()
	select {
	case s := <-m.status:
		if s.State != state {
			m.t.Fatalf("state %d, want %d; the log:\n%s", s.State, state, m.stderr)
		}
		return s
	case <-time.After(transcript.Patience):
		m.t.Fatalf("no state %d within %s; the log:\n%s", state, transcript.Patience, m.stderr)
	}
	return svc.Status{}
}

func (m *managed) ask(c svc.Cmd) { m.requests <- svc.ChangeRequest{Cmd: c} }

func (m *managed) logged(text string) {
	m.t.Helper()
	(&process{t: m.t, stderr: m.stderr}).waitFor(regexp.MustCompile(regexp.QuoteMeta(text)))
}

func (m *managed) code() uint32 {
	m.t.Helper()
	select {
	case code := <-m.ended:
		return code
	case <-time.After(transcript.Patience):
		m.t.Fatalf("the service did not end; the log:\n%s", m.stderr)
	}
	return 0
}

func TestService(t *testing.T) {
	m := manage(t, nil, "-a", "127.0.0.1", "-p", "-1")
	if s := m.await(svc.Running); s.Accepts != accepted {
		t.Errorf("accepts %b, want %b", s.Accepts, accepted)
	}
	m.ask(svc.ParamChange)
	m.logged(`Trapped "reload" signal`)
	m.logged("can only reload config when a file is provided")
	m.ask(controlReopen)
	m.logged("File log re-open ignored, not a file logger")
	m.ask(svc.Interrogate)
	<-m.status
	m.ask(svc.Stop)
	m.await(svc.StopPending)
	if code := m.code(); code != exitOK {
		t.Errorf("exit code %d; the log:\n%s", code, m.stderr)
	}
}

func TestServiceLameDuck(t *testing.T) {
	m := manage(t, nil, "-a", "127.0.0.1", "-p", "-1")
	m.await(svc.Running)
	m.ask(controlLameDuck)
	m.logged("Entering lame duck mode, stop accepting new clients")
	if code := m.code(); code != exitOK {
		t.Errorf("exit code %d; the log:\n%s", code, m.stderr)
	}
}

func TestServiceThatCannotStart(t *testing.T) {
	m := manage(t, nil, "-c", os.DevNull+"/none.conf")
	if code := m.code(); code != exitFailed {
		t.Errorf("exit code %d, want %d; the log:\n%s", code, exitFailed, m.stderr)
	}
}

func TestStartDelay(t *testing.T) {
	for text, want := range map[string]time.Duration{"": defaultStartDelay, "90s": 90 * time.Second, "soon": defaultStartDelay, "-1s": defaultStartDelay} {
		p := Process{Environment: func(string) (string, bool) { return text, true }}
		if got := p.startDelay(); got != want {
			t.Errorf("%s=%q: %s, want %s", delayVariable, text, got, want)
		}
	}
}
