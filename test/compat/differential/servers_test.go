package differential

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
)

// referenceVariable names a nats-server binary to use instead of the version that testdata/reference pins.
const referenceVariable = "TRELLIS_TEST_REFERENCE"

// referenceBinary is the path of nats-server. TestMain sets it.
var referenceBinary string

func TestMain(m *testing.M) {
	if err := prepare(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(server.Main(m))
}

// prepare builds nats-server and then enters the main module, so that package server builds Trellis with the
// product's own dependency versions.
func prepare() error {
	if referenceBinary = os.Getenv(referenceVariable); referenceBinary == "" {
		build := exec.Command("go", "tool", "-n", "nats-server")
		build.Dir = filepath.Join("testdata", "reference")
		build.Env = append(os.Environ(), "GOFLAGS=")
		build.Stderr = os.Stderr
		path, err := build.Output()
		if err != nil {
			return fmt.Errorf("building nats-server: %w", err)
		}
		referenceBinary = strings.TrimSpace(string(path))
	}
	return os.Chdir(filepath.Join("..", "..", ".."))
}

// pair holds one value for each of the two servers.
type pair[T any] struct{ trellis, reference T }

// both applies f to the values of both servers, Trellis first.
func both[T, R any](p pair[T], f func(T) R) pair[R] {
	return pair[R]{f(p.trellis), f(p.reference)}
}

// startBoth runs Trellis and nats-server with one configuration text, each in its own working directory and on a
// free port. A relative store_dir keeps their data apart.
func startBoth(t *testing.T, config string) pair[*server.Server] {
	t.Helper()
	return both(pair[string]{server.Binary(t), referenceBinary}, func(program string) *server.Server {
		return server.Start(t, server.Options{Program: program, Config: config})
	})
}

func namedPrograms(t *testing.T) map[string]string {
	return map[string]string{"Trellis": server.Binary(t), "nats-server": referenceBinary}
}

// onEachProgram runs a test against Trellis and against nats-server.
func onEachProgram(t *testing.T, test func(t *testing.T, program string)) {
	t.Parallel()
	for name, program := range namedPrograms(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, program)
		})
	}
}
