//go:build integration && unix

package streamingdaemon

import (
	"fmt"
	"syscall"
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
)

func TestSignals(t *testing.T) {
	t.Parallel()
	t.Run("spec 08 #105 exit codes and log reopening and reload", func(t *testing.T) {
		s := start(t, server.Options{Config: "streaming { id: a }"})
		s.Signal(syscall.SIGUSR2)
		s.Signal(syscall.SIGUSR1)
		s.WaitFor("File log re-open ignored, not a file logger")
		if line := s.Reload("authorization { token: t }\nstreaming { id: b }"); line.Level != "INF" {
			t.Fatal(line.Raw)
		}
		publish(t, connect(t, s.URL("t"), "a", "c"), "foo", 1, 1)
		if code := s.Stop(); code != 143 {
			t.Errorf("exit code %d after SIGTERM", code)
		}
		s = start(t, server.Options{})
		sender := server.Launch(t, server.Options{Program: link(t), Args: []string{"-sl", fmt.Sprint("quit=", s.PID())}})
		if sent, code := sender.Wait(), s.Wait(); sent != 0 || code != 0 {
			t.Errorf("exit codes %d of the sender and %d after SIGINT", sent, code)
		}
	})
}
