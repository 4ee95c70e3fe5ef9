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

// node/console.mjs has the checks. It asks for "kill NAME" and "start NAME" on its output, and waits for a line.
// Set TRELLIS_SCREENSHOTS to a folder to keep a picture of each view.
func TestConsoleInChromium(t *testing.T) {
	chromium := installPlaywright(t)
	site := startConsoleSite(t)
	site.addWorkload()
	site.addHostileNames()
	site.addSlowConsumer()
	site.addManyRows()

	urls, err := json.Marshal(site.urls)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), prepareTime)
	defer cancel()
	cmd := exec.CommandContext(ctx, "node", "console.mjs", chromium, string(urls))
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
		switch command, name, _ := strings.Cut(last, " "); command {
		case "kill":
			site.servers[name].Kill()
			fmt.Fprintln(stdin)
		case "start":
			site.start(name)
			fmt.Fprintln(stdin)
		}
	}
	if err := cmd.Wait(); err != nil || last != "done" {
		t.Fatalf("console.mjs ended after %q: %v", last, err)
	}
}
