//go:build integration && unix

package commands

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/sdk/conformance"
	filedriver "github.com/trellismq/trellis/storage-drivers/file"
	"github.com/trellismq/trellis/test/kit/server"
)

func createEmptyFileStore(t *testing.T, dir string) {
	t.Helper()
	var driver filedriver.Driver
	settings, err := conformance.Settings(t, driver.Describe().Options, fmt.Sprintf(`{"dir": %q}`, dir))
	if err != nil {
		t.Fatal(err)
	}
	opened, _, err := driver.Open(t.Context(), settings, new(conformance.Host))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := opened.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
}

func TestPluginTestKillsAStoreAndSaysWhatItCouldNotTest(t *testing.T) {
	t.Parallel()
	// The shell is killed with the driver, and then leaves its marker behind.
	const forgetful = `[ -e "$1/running" ] && rm -r "$1/data" && cp -R "$1/empty" "$1/data"; ` +
		`: > "$1/running"; trap : TERM; "$0" plugin serve storage/file; rm "$1/running"`
	for name, c := range map[string]struct {
		script, want string
		code         int
	}{
		"durable":   {`exec "$0" plugin serve storage/file`, "the others were not run", 0},
		"forgetful": {forgetful, "a kill has lost acknowledged writes", 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir, program := t.TempDir(), server.Binary(t)
			createEmptyFileStore(t, filepath.Join(dir, "empty"))
			cases := filepath.Join(dir, "cases.json")
			text := fmt.Appendf(nil, `{"class": "power", "settings": {"dir": %q}, "runtime": {"start_timeout": "1m",
				"args": ["-c", %q, %q, %q]}}`, filepath.Join(dir, "data"), c.script, program, dir)
			if err := os.WriteFile(cases, text, 0o600); err != nil {
				t.Fatal(err)
			}
			cmd := server.Command(t, program, "plugin", "test", "--plugin", "/bin/sh", "--cases", cases,
				"--run", "storage/survives_a_kill")
			output, err := cmd.CombinedOutput()
			for _, want := range []string{c.want, "NOT TESTED: storage/survives_a_power_loss"} {
				if cmd.ProcessState.ExitCode() != c.code || !strings.Contains(string(output), want) {
					t.Fatalf("%v, want exit code %d and %q in:\n%s", err, c.code, want, output)
				}
			}
		})
	}
}
