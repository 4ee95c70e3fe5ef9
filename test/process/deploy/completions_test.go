//go:build integration

package deploy

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
)

func TestCompletionsAreCurrent(t *testing.T) {
	for shell, file := range map[string]string{"bash": "trellis.bash", "zsh": "_trellis", "fish": "trellis.fish", "pwsh": "trellis.ps1"} {
		t.Run(shell, func(t *testing.T) {
			shipped, err := os.ReadFile(filepath.Join(top, "deploy", "completions", file))
			if err != nil {
				t.Fatal(err)
			}
			// The scripts name the program as it was started.
			cmd := exec.Command(server.Binary(t), "completion", shell)
			cmd.Args[0] = "trellis"
			printed, err := cmd.Output()
			if err != nil {
				t.Fatal(err)
			}
			if string(printed) != string(shipped) {
				t.Errorf("deploy/completions/%s is not what \"trellis completion %s\" prints", file, shell)
			}
		})
	}
}
