//go:build integration

package deploy

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// nodeTime limits a command or a wait in a node, where a rolling restart on a busy machine takes minutes.
const nodeTime = 15 * time.Minute

// A terminal runs commands inside testdata/node/node.sh, in a folder that stands for a clone of the repository.
type terminal struct {
	t      *testing.T
	folder string
	env    []string // besides the test's own
}

// openTerminal skips a test that does not run beside the engine, which is kubernetes or docker.
func openTerminal(t *testing.T, engine string) *terminal {
	t.Helper()
	if os.Getenv("NODE_ENGINE") != engine {
		t.Skip("runs in the unit pods of .ci/run")
	}
	term := &terminal{t: t, folder: t.TempDir()}
	term.run("cp -R " + quote(filepath.Join(top, "deploy")) + " . && ln -s " + quote(filepath.Join(top, "examples")))
	return term
}

// try runs a script, and returns all that it prints.
func (term *terminal) try(script string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), nodeTime)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-e", "-o", "pipefail", "-c", script)
	cmd.Dir = term.folder
	cmd.Env = append(cmd.Environ(), term.env...)
	cmd.WaitDelay = time.Second
	out, err := cmd.CombinedOutput()
	if err != nil {
		return string(out), fmt.Errorf("%s: %w\n%s", script, err, out)
	}
	return string(out), nil
}

// run is try for a script that must succeed.
func (term *terminal) run(script string) string {
	term.t.Helper()
	out, err := term.try(script)
	if err != nil {
		term.t.Fatal(err)
	}
	return out
}

// documented returns some lines that the page about Kubernetes must show, as code in a block or in a sentence.
func (term *terminal) documented(lines ...string) string {
	term.t.Helper()
	pattern := strings.ReplaceAll(regexp.QuoteMeta(strings.Join(lines, "\n")), "\n", "\n *")
	if !regexp.MustCompile("(?m)(^ *|`)" + pattern + "($|`)").MatchString(readFile(term.t, kubernetesPage)) {
		term.t.Fatalf("%s does not show %q", kubernetesPage, lines)
	}
	return strings.Join(lines, "\n")
}

// follow runs commands as the page about Kubernetes shows them.
func (term *terminal) follow(lines ...string) string {
	term.t.Helper()
	return term.run(term.documented(lines...))
}

func (term *terminal) write(name, text string) {
	term.t.Helper()
	if err := os.WriteFile(filepath.Join(term.folder, name), []byte(text), 0o644); err != nil {
		term.t.Fatal(err)
	}
}

// until repeats a check until it passes.
func (term *terminal) until(check func() error) {
	term.t.Helper()
	deadline := time.Now().Add(nodeTime / 3)
	for err := check(); err != nil; err = check() {
		if time.Now().After(deadline) {
			term.t.Fatal(err)
		}
		time.Sleep(time.Second)
	}
}

// await repeats a script until it prints a text, whatever its exit code.
func (term *terminal) await(script, text string) {
	term.t.Helper()
	term.until(func() error {
		if out, _ := term.try(script); !strings.Contains(out, text) {
			return fmt.Errorf("%s does not print %q, but:\n%s", script, text, out)
		}
		return nil
	})
}

// loadImage packs a file system that root.sh has made, with the settings of the Dockerfile.
func (term *terminal) loadImage(name, root string) {
	term.t.Helper()
	s := stages(term.t)["small"]
	settings, err := json.Marshal(map[string]any{
		"User": s.user, "WorkingDir": s.folder, "Env": s.environment, "Entrypoint": s.entryPoint,
	})
	if err != nil {
		term.t.Fatal(err)
	}
	term.run(words("chown", s.user, root+s.folder) + " && " + words("image", name, root, string(settings)))
}
