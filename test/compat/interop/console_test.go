//go:build integration

package interop

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// node/console.mjs has the checks. Set TRELLIS_SCREENSHOTS to a folder to keep a picture of each view.
func TestConsoleInChromium(t *testing.T) {
	chromium := installPlaywright(t)
	site := startConsoleSite(t)
	site.addWorkload()
	site.addHostileNames()
	site.addSlowConsumer()
	site.addManyRows()
	runConsoleScript(t, "console.mjs", chromium, site.urls, func(command, name string) {
		if command == "kill" {
			site.servers[name].Kill()
		} else {
			site.start(name)
		}
	})
}

// runConsoleScript runs a script of the folder node. It passes each line "order COMMAND NAME" of the output to obey,
// and then writes a line for which the script waits.
func runConsoleScript(t *testing.T, script, chromium string, monitors map[string]string, obey func(string, string)) {
	urls, err := json.Marshal(monitors)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), prepareTime)
	defer cancel()
	cmd := exec.CommandContext(ctx, "node", script, chromium, string(urls))
	cmd.Dir, cmd.Stderr = "node", os.Stderr
	stdin, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	var last string
	for lines := bufio.NewScanner(stdout); lines.Scan(); {
		last = lines.Text()
		t.Log(last)
		if words := strings.Fields(last); len(words) == 3 && words[0] == "order" {
			obey(words[1], words[2])
			fmt.Fprintln(stdin)
		}
	}
	if err := cmd.Wait(); err != nil || last != "done" {
		t.Fatalf("%s ended after %q: %v", script, last, err)
	}
}
