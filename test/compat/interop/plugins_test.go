//go:build integration

package interop

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// authenticators are plugins in other languages. They live among the examples.
var authenticators = []client{
	{
		name: "Python", folder: "../../../examples/auth-python", tools: []string{"python3"},
		prepare: [][]string{{"python3", "-m", "venv", ".venv"}, {".venv/bin/pip", "install", "--quiet", "-r", "requirements.txt"}},
	},
	{
		name: "Node", folder: "../../../examples/auth-node", tools: []string{"node", "npm"},
		prepare: [][]string{{"npm", "install", "--no-fund", "--no-audit", "--no-package-lock"}},
	},
}

func TestAuthenticatorsInOtherLanguages(t *testing.T) {
	root, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range authenticators {
		t.Run(a.name, func(t *testing.T) {
			if os.Getenv(enable) == "" {
				t.Skipf("set %s=1 to install the plugin's packages and run it", enable)
			}
			for _, tool := range a.tools {
				if _, err := exec.LookPath(tool); err != nil {
					t.Skipf("NOT TESTED: %s is missing", tool)
				}
			}
			for _, command := range a.prepare {
				a.run(t, command)
			}
			s := server.Start(t, server.Options{Dir: root, Args: []string{"-c", filepath.Join(a.folder, "people.conf")[len("../../../"):]}})
			natsgo.Flush(t, natsgo.Connect(t, s.URL("ann:ann-secret")))
			for _, credentials := range []string{"ann:wrong-secret", "bob:ann-secret"} {
				if nc, err := nats.Connect(s.URL(credentials), nats.Timeout(server.Patience)); !errors.Is(err, nats.ErrAuthorization) {
					t.Errorf("%s: %v", credentials, err)
					if err == nil {
						nc.Close()
					}
				}
			}
			if code := s.Stop(); code != 0 {
				t.Errorf("exit code %d", code)
			}
			t.Log(s.Stderr())
		})
	}
}
