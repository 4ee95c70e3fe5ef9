//go:build integration && unix

package commands

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
)

func TestSignalFindsAServerBesideItsPluginProcess(t *testing.T) {
	t.Parallel()
	program := filepath.Join(t.TempDir(), fmt.Sprint("parent", os.Getpid())) // no other test's server has this name
	must := func(name string, args ...string) {
		if output, err := server.Command(t, name, args...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, output)
		}
	}
	must("cp", server.Binary(t), program)
	s := server.Start(t, server.Options{Program: program, Config: fmt.Sprintf(`jetstream { store_dir: js }
		storage { main { process: %q, args: [plugin, serve, storage/file], config { dir: data } } }`, program)})
	must(program, "--signal", "reload")
	s.WaitFor(`Trapped "hangup" signal`)
}
