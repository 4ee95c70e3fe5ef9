package process

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/shortdir"
)

// Whatever a program does instead of serving, the error says what that was.
func TestProgramsThatDoNotStart(t *testing.T) {
	const short = `, "start_timeout": "300ms"`
	for behaviour, test := range map[string]struct{ more, want string }{
		"exits":           {"", "exit status 7: no licence"},
		"panics":          {"", "exit status 2: panic: out of cheese"},
		"is mute":         {short, "within 300ms"},
		"babbles":         {"", `expected a handshake line, got "Hello, I am a plugin!"`},
		"floods":          {"", `expected a handshake line, got "xxxx`},
		"is of version 0": {"", "plugin uses protocol version 0, this broker uses version 1"},
		"is of version 2": {"", "plugin uses protocol version 2, this broker uses version 1"},
		"is older":        {"", `plugin uses "netrpc", this broker requires grpc`},
		"lies":            {"", "/nowhere"},
	} {
		t.Run(behaviour, func(t *testing.T) {
			t.Parallel()
			if _, _, err := load(t, behaviour, test.more); err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("error %v, want %q", err, test.want)
			}
		})
	}
}

// A plugin that is reached by address prints no version. The names of its services have it.
func TestOtherVersionsByAddress(t *testing.T) {
	socket := filepath.Join(shortdir.New(t), "s")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	other := grpc.NewServer() // which has no service of version 1
	defer other.Stop()
	go other.Serve(listener)
	settings, err := conformance.Settings(t, NewAddresses().Options(), `{}`)
	if err != nil {
		t.Fatal(err)
	}
	_, err = NewAddresses().Load(t.Context(), &artefact.Artefact{Name: "auth/test", Location: "unix:" + socket, Settings: settings})
	if refused := new(HandshakeError); !errors.As(err, &refused) || !strings.Contains(err.Error(), "does not support protocol version 1") {
		t.Errorf("error %v", err)
	}
}

func TestFilesThatAreNoPrograms(t *testing.T) {
	dir := t.TempDir()
	text, script := filepath.Join(dir, "text"), filepath.Join(dir, "script")
	for path, content := range map[string]string{text: "hello", script: "#!/nowhere/sh\n"} {
		if err := os.WriteFile(path, []byte(content), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	for name, test := range map[string]struct {
		path, settings, want string
		is                   error
	}{
		"missing":        {filepath.Join(dir, "missing"), `{}`, "no such file", os.ErrNotExist},
		"not executable": {text, `{}`, "exec format error", nil},
		"no interpreter": {script, `{}`, "no such file", nil},
		"another sum":    {text, `{"sha256": "` + strings.Repeat("ab", 32) + `"}`, "checksum mismatch", artefact.ErrSum},
	} {
		t.Run(name, func(t *testing.T) {
			_, _, err := loadFile(t, test.path, test.settings)
			if err == nil || !strings.Contains(err.Error(), test.want) || test.is != nil && !errors.Is(err, test.is) {
				t.Errorf("error %v, want %q", err, test.want)
			}
		})
	}
}

// asked asks an authenticator about a user, with a deadline.
func asked(t *testing.T, a auth.Authenticator, user string, timeout time.Duration) (auth.Verdict, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return a.Authenticate(ctx, &auth.Attempt{User: user})
}

// patienceOfTests is how long what must happen may take.
const patienceOfTests = 30 * time.Second

// A driver that ends its process, or panics, is an error for whoever it was asked about, and for
// nobody else.
func TestDriversThatFail(t *testing.T) {
	t.Parallel()
	a, loaded, _ := opened(t, "good", "")
	for user, want := range map[string]string{"dies": "exit status 9", "panics": "out of cheese", "sleeps": "deadline exceeded"} {
		timeout := patienceOfTests
		if user == "sleeps" {
			timeout = 50 * time.Millisecond
		}
		if verdict, err := asked(t, a, user, timeout); err == nil || verdict.Identity != nil {
			t.Errorf("%s: %+v, %v", user, verdict, err)
		} else if user != "dies" && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", user, err, want)
		}
		if verdict, err := asked(t, a, "ann", patienceOfTests); err != nil || verdict.Outcome != auth.Accept {
			t.Errorf("after one who %s: %s, %v", user, verdict.Outcome, err)
		}
	}
	if status := loaded.Status(); status.State != artefact.Running || status.Restarts == 0 || status.PID == 0 {
		t.Errorf("status %+v", status)
	}
}

func TestRightsThatCannotBeEncodedAreNoOutage(t *testing.T) {
	t.Parallel()
	a, _, _ := opened(t, "good", "")
	for user, want := range map[string]bool{"latin1": true, "panics": false} {
		if _, err := asked(t, a, user, patienceOfTests); err == nil || outage.IsInvalidVerdict(err) != want {
			t.Errorf("%s: %v; want an invalid verdict: %t", user, err, want)
		}
	}
}

// Answers that are none let nobody in, and are never "not mine".
func TestNonsense(t *testing.T) {
	t.Parallel()
	loaded, _, err := load(t, "talks nonsense", "")
	if err != nil {
		t.Fatal(err)
	}
	a, err := open(t, loaded, `{}`, new(conformance.Host))
	if err != nil {
		t.Fatal(err)
	}
	for _, user := range []string{"nothing", "unknown", "other"} {
		if verdict, err := asked(t, a, user, patienceOfTests); err == nil {
			t.Errorf("%s: %+v", user, verdict)
		}
	}
	if err := a.Close(context.Background()); !errors.Is(err, errNotClosed) {
		t.Errorf("close: %v", err)
	}
}

// openTransform opens the transformer of a plugin, without settings.
func openTransform(t *testing.T, loaded *artefact.Plugin) transform.Transformer {
	t.Helper()
	settings, err := conformance.Settings(t, loaded.Transform.Describe().Options, `{}`)
	if err != nil {
		t.Fatal(err)
	}
	opened, err := loaded.Transform.Open(t.Context(), settings, new(conformance.Host))
	if err != nil {
		t.Fatal(err)
	}
	return opened
}

// An answer to another question, and one that comes too late, are none.
func TestAnswersToOtherQuestions(t *testing.T) {
	t.Parallel()
	loaded, _, err := load(t, "talks nonsense", "")
	if err != nil {
		t.Fatal(err)
	}
	opened := openTransform(t, loaded)
	defer opened.Close(context.Background()) //nolint:errcheck // it never closes properly
	for range 8 {                            // two on each lane
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		answer := new(transform.Answer)
		err := opened.Transform(ctx, &transform.Batch{Hook: transform.OnPublish, Messages: []transform.Message{{}}}, answer)
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) || answer.Answered() != 0 {
			t.Errorf("%d answers, %v", answer.Answered(), err)
		}
		awaitNonsense(t, opened.(*transformer))
	}
}

// awaitNonsense waits for both answers to every question. One that is delayed would pass for the next one's answer.
func awaitNonsense(t *testing.T, opened *transformer) {
	t.Helper()
	deadline := time.Now().Add(patienceOfTests)
	for _, l := range opened.lanes {
		for l != nil && !answeredTwice(l) {
			if time.Now().After(deadline) {
				t.Fatal("the plugin does not answer")
			}
			time.Sleep(time.Millisecond)
		}
	}
}

func answeredTwice(l *lane) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.unanswered.Load() == -int64(l.last)
}

// One that fails whenever it is started is given up, and says so.
func TestCrashLoop(t *testing.T) {
	t.Parallel()
	program, mark := copyOfProgram(t)
	loaded, _, err := loadFile(t, program, `{"args": ["good"]}`)
	if err != nil {
		t.Fatal(err)
	}
	a, err := open(t, loaded, `{}`, new(conformance.Host))
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close(context.Background()) //nolint:errcheck // there is nothing left to close
	mark("#!/bin/sh\necho gone bad >&2; exit 5\n")
	if _, err := asked(t, a, "dies", patienceOfTests); !errors.Is(err, ErrStopped) || !strings.Contains(err.Error(), "exit status 5: gone bad") {
		t.Errorf("error %v, want %v", err, ErrStopped)
	}
	if status := loaded.Status(); status.State != artefact.Stopped || status.Reason == nil || status.Instances != 0 {
		t.Errorf("status %+v", status)
	}
	mended, _ := copyOfProgram(t)
	if err := errors.Join(os.Rename(mended, program), loaded.Restart(t.Context())); err != nil {
		t.Fatal(err)
	}
	if _, err := asked(t, a, "ann", patienceOfTests); err != nil {
		t.Errorf("after a reload: %v", err)
	}
}

// copyOfProgram is the test binary behind a script that can be replaced by another.
func copyOfProgram(t *testing.T) (path string, replace func(script string)) {
	t.Helper()
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	path = filepath.Join(t.TempDir(), "plugin")
	replace = func(script string) {
		t.Helper()
		fresh := path + ".new"
		// A process that is forked now would inherit the open file, and executing it would fail with ETXTBSY.
		syscall.ForkLock.RLock()
		defer syscall.ForkLock.RUnlock()
		if err := os.WriteFile(fresh, []byte(script), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(fresh, path); err != nil {
			t.Fatal(err)
		}
	}
	replace("#!/bin/sh\nexec " + program + " \"$@\"\n")
	return path, replace
}
