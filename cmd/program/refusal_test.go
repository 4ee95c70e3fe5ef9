package program

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/core/config"
)

func TestOnlyAnInvalidConfigurationGetsItsOwnExitCode(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		variable, config, says string
		code                   int
	}{
		{"", "max_payload: none", "max_payload", exitFailed},
		{"78", "max_payload: none", "max_payload", 78},
		{"78", "include absent.conf", "absent.conf", 78},
		{"78", "log_file: absent/server.log", "server.log", exitFailed},
		{"0", "", refusalVariable, exitFailed},
		{"256", "", refusalVariable, exitFailed},
		{"CONFIG", "", refusalVariable, exitFailed},
	} {
		synctest.Test(t, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "server.conf")
			if err := os.WriteFile(file, []byte(c.config), 0o600); err != nil {
				t.Fatal(err)
			}
			var stderr strings.Builder
			code := Run(t.Context(), Process{
				Args: []string{"-c", file}, Stdout: io.Discard, Stderr: &stderr,
				Environment: func(name string) (string, bool) {
					value, found := map[string]string{refusalVariable: c.variable}[name]
					return value, found
				},
			}, modules...)
			if code != c.code || !strings.Contains(stderr.String(), c.says) {
				t.Errorf("%+v: exit code %d, %s", c, code, &stderr)
			}
		})
	}
}

func TestFileThatIsSecondsLateIsNoFinalRefusal(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		written := time.Now().Add(4 * time.Second)
		_, err := awaitValid(t.Context(), nil, func() (*config.Options, error) {
			if time.Now().Before(written) {
				return nil, errors.New("no certificate")
			}
			return config.Default(), nil
		})
		if err != nil {
			t.Error(err)
		}
	})
}

func TestSignalEndsTheWaitForAValidFile(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		signals := make(chan os.Signal, 1)
		signals <- os.Interrupt
		began := time.Now()
		_, err := awaitValid(t.Context(), signals, func() (*config.Options, error) { return nil, errors.New("wrong") })
		if !errors.Is(err, errInterrupted) || time.Since(began) > 0 {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}
