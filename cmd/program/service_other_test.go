//go:build !windows

package program

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/shortdir"
	"github.com/trellismq/trellis/test/kit/transcript"
)

// A service manager that waits for it is told once clients are let in.
func TestReadiness(t *testing.T) {
	address := &net.UnixAddr{Name: filepath.Join(shortdir.New(t), "notify"), Net: "unixgram"}
	manager, err := net.ListenUnixgram("unixgram", address)
	if err != nil {
		t.Fatal(err)
	}
	defer manager.Close()
	stderr, signals, ended := transcript.New(), make(chan os.Signal, 1), make(chan int, 1)
	go func() {
		ended <- supervise(Process{
			Args: []string{"-a", "127.0.0.1", "-p", "-1"}, Stdout: stderr, Stderr: stderr, Signals: signals,
			Environment: func(name string) (string, bool) {
				value, found := map[string]string{notifyVariable: address.Name}[name]
				return value, found
			},
		}, modules)
	}()
	if err := manager.SetReadDeadline(time.Now().Add(transcript.Patience)); err != nil {
		t.Fatal(err)
	}
	message := make([]byte, 100)
	n, err := manager.Read(message)
	if err != nil {
		t.Fatalf("%v; the log:\n%s", err, stderr)
	}
	if got := string(message[:n]); got != "READY=1" {
		t.Errorf("told %q", got)
	}
	conn, err := net.Dial("tcp", listening(stderr.WaitFor(t, "Server is ready")))
	if err != nil {
		t.Fatalf("%v; the log:\n%s", err, stderr)
	}
	conn.Close()
	signals <- syscall.SIGTERM
	if code := <-ended; code != exitOK {
		t.Errorf("exit code %d; the log:\n%s", code, stderr)
	}
}

// A file named by the environment is read when no flag names one.
func TestConfigurationOfTheEnvironment(t *testing.T) {
	folder := t.TempDir()
	usual, own := filepath.Join(folder, "usual.conf"), filepath.Join(folder, "own.conf")
	for _, path := range []string{usual, own} {
		if err := os.WriteFile(path, []byte("port: 4222\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv(configVariable, usual)
	for _, c := range []struct {
		name, file string
		args       []string
	}{
		{"without -c", usual, []string{"-t"}},
		{"with -c", own, []string{"-t", "-c", own}},
	} {
		t.Run(c.name, func(t *testing.T) {
			code, _, stderr := execute(t, c.args...)
			if want := "configuration file " + c.file + " is valid"; code != exitOK || !strings.Contains(stderr, want) {
				t.Errorf("exit code %d, %q; want %q", code, stderr, want)
			}
		})
	}
}
