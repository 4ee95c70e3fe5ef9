package process

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/conformance"
)

// ended waits until a process is gone, or at least dead.
func ended(t *testing.T, pid int) {
	t.Helper()
	await(t, pid, "Z")
}

// await waits until a process is in a state, or gone.
func await(t *testing.T, pid int, state string) {
	t.Helper()
	for deadline := time.Now().Add(patienceOfTests); ; time.Sleep(5 * time.Millisecond) {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		if errors.Is(err, os.ErrNotExist) || strings.Contains(string(stat), ") "+state+" ") {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("process %d does not come into state %s: %s", pid, state, stat)
		}
	}
}

// What a plugin has started ends with it.
func TestChildrenOfPlugins(t *testing.T) {
	t.Parallel()
	loaded, seen, err := load(t, "has a child", "")
	if err != nil {
		t.Fatal(err)
	}
	a, err := open(t, loaded, `{}`, new(conformance.Host))
	if err != nil {
		t.Fatal(err)
	}
	if err := a.Close(context.Background()); err != nil {
		t.Error(err)
	}
	children := regexp.MustCompile(`child (\d+)`).FindAllStringSubmatch(seen.log.Logged(), -1)
	if len(children) != 2 { // of the process that said what it is, and of the one that served
		t.Fatalf("children %v in\n%s", children, seen.log.Logged())
	}
	for _, child := range children {
		pid, _ := strconv.Atoi(child[1])
		ended(t, pid)
	}
}

// One that ignores that it is to end is killed.
func TestStubbornPlugin(t *testing.T) {
	t.Parallel()
	loaded, seen, err := load(t, "does not want to end", "")
	if err != nil {
		t.Fatal(err)
	}
	a, err := open(t, loaded, `{}`, new(conformance.Host))
	if err != nil {
		t.Fatal(err)
	}
	pid := loaded.Status().PID
	if err := a.Close(context.Background()); !errors.Is(err, errNotClosed) {
		t.Errorf("close: %v", err)
	}
	ended(t, pid)
	if !strings.Contains(seen.log.Logged(), "killing it") {
		t.Errorf("logged\n%s", seen.log.Logged())
	}
}

// One that hangs is killed, and another takes its place.
func TestHangingPlugin(t *testing.T) {
	t.Parallel()
	a, loaded, _ := opened(t, "good", "")
	pid := loaded.Status().PID
	if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	await(t, pid, "T")
	if verdict, err := asked(t, a, "who", patienceOfTests); err != nil || verdict.Detail == strconv.Itoa(pid) {
		t.Errorf("%+v, %v", verdict, err)
	}
	ended(t, pid)
}

func TestLimits(t *testing.T) {
	t.Parallel()
	_, loaded, _ := opened(t, "good", `, "limits": {"open_files": 99, "memory": "3G"}`)
	limits, err := os.ReadFile(fmt.Sprintf("/proc/%d/limits", loaded.Status().PID))
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{`Max open files +99 +99 `, `Max data size +3221225472 +3221225472 `} {
		if !regexp.MustCompile(want).Match(limits) {
			t.Errorf("no %q in\n%s", want, limits)
		}
	}
	if loaded.Status().Memory == 0 {
		t.Error("the process has no memory")
	}
}

// One that leaks files runs into its own limit, and answers nobody rather than wrongly.
func TestLeakingPlugin(t *testing.T) {
	t.Parallel()
	a, _, _ := opened(t, "good", `, "limits": {"open_files": 64}`)
	if verdict, err := asked(t, a, "leaks", patienceOfTests); err == nil || !strings.Contains(err.Error(), "too many open files") {
		t.Errorf("%+v, %v", verdict, err)
	}
}

// startScript starts a shell script as a plugin's process, and waits until it has printed a handshake.
func startScript(t *testing.T, script string) (*child, *conformance.Host) {
	t.Helper()
	log := new(conformance.Host)
	p := &program{path: "/bin/sh", args: []string{"-c", script}, log: log.Log()}
	ctx, cancel := context.WithTimeout(t.Context(), patienceOfTests)
	t.Cleanup(cancel)
	c, err := newChild(ctx, p, []string{"READY=1|1|unix|/socket|grpc"}, t.TempDir())
	must(t, err)
	must(t, c.Start(t.Context()))
	_, err = io.ReadAll(c.Stdout())
	must(t, err)
	return c, log
}

func TestProcessIsAskedToEndByItsInputAndByASignal(t *testing.T) {
	t.Parallel()
	for script, reason := range map[string]string{
		`trap "" TERM; echo "$READY"; read line; exit 4`: "exit status 4",
		`echo "$READY"; exec /bin/sleep 1000`:            "signal: terminated",
	} {
		c, log := startScript(t, script)
		c.end()
		if strings.Contains(log.Logged(), "killing it") {
			reason = "signal: killed|" + reason // the machine was too busy
		}
		wantError(t, c.reason(), reason)
		must(t, c.Kill(t.Context()))
		want(t, "killed after its end", c.killed.Load(), false)
	}
}

// The broker's end closes the pipe. Here the test does so, by putting another file in the place of one of its ends.
func TestGroupOfAPluginIsKilledWhenTheBrokersPipeCloses(t *testing.T) {
	t.Parallel()
	c, log := startScript(t, `echo "$READY"; exec /bin/sleep 1000`)
	null, err := os.Open(os.DevNull)
	must(t, err)
	defer null.Close()
	must(t, syscall.Dup3(int(null.Fd()), c.group.tether[1], syscall.O_CLOEXEC))
	wantError(t, c.reason(), "signal: killed")
	want(t, "killed by the test's deadline, and warnings", []any{c.killed.Load(), log.Logged()}, "[false ]")
}
