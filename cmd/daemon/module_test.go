//go:build integration

package daemon

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/gotool"
	"github.com/trellismq/trellis/test/kit/testsize"
)

const ownProgram = `package main

import (
	"context"

	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
)

func main() { daemon.Main(daemon.Drivers{Auth: []auth.Driver{closed{}}}) }

type closed struct {
	auth.NoAccounts
	auth.NoTick
}

func (closed) Describe() auth.Description {
	return auth.Description{Name: "closed", Options: option.NewTable()}
}

func (closed) Open(context.Context, *option.Settings, host.Host) (auth.Authenticator, error) {
	return closed{}, nil
}

func (closed) Authenticate(context.Context, *auth.Attempt) (auth.Verdict, error) {
	return auth.Verdict{Outcome: auth.Reject}, nil
}

func (closed) Close(context.Context) error { return nil }
`

// A module that is not ours builds a program with a driver of its own.
func TestProgramOfAnotherModule(t *testing.T) {
	testsize.BuildsProject(t)
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	// A workspace reuses the compiled packages of this checkout. With -trimpath, a replace directive would not.
	version := strings.TrimPrefix(strings.Fields(runtime.Version())[0], "go")
	dir := t.TempDir()
	for name, text := range map[string][]byte{
		"go.work": fmt.Appendf(nil, "go %s\nuse .\nuse %q\n", version, root),
		"go.mod":  fmt.Appendf(nil, "module example.com/broker\ngo %s\n", version),
		"main.go": []byte(ownProgram),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	program := filepath.Join(dir, "broker.exe")
	build := gotool.Command("build", "-ldflags=-w", "-o", program, ".")
	build.Dir = dir
	build.Env = append(os.Environ(), "GOWORK="+filepath.Join(dir, "go.work"))
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	write := func(t *testing.T, text string) string {
		path := filepath.Join(t.TempDir(), "test.conf")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	run := func(args ...string) string {
		out, _ := exec.Command(program, args...).CombinedOutput() // the exit code shows in what is said
		return string(out)
	}
	if out := run("-t", "-c", write(t, "auth: [{driver: closed}]\n")); !strings.Contains(out, "is valid") {
		t.Errorf("with its own driver: %s", out)
	}
	if out := run("-c", write(t, "authorization { token: x }\n")); !strings.Contains(out, `unknown authenticator driver "token", this program has: closed`) {
		t.Errorf("with a driver it was built without: %s", out)
	}
}
