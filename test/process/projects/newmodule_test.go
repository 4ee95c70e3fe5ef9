//go:build integration

package projects

import (
	"os"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
)

// shell runs commands in the workshop as they are printed. The compiled packages are those of the other builds here.
func (w workshop) shell(commands string, texts ...string) {
	w.t.Helper()
	// Vetting a test would analyse all of Trellis again.
	const prelude = `program=$1 source=$2; trellis() { "$program" "$@"; }; export GOFLAGS="-trimpath -vet=off"; `
	w.run("bash", []string{"-e", "-c", prelude + commands, "bash", server.Binary(w.t), w.source}, true, texts...)
}

func (w workshop) read(name string) string {
	w.t.Helper()
	text, err := os.ReadFile(w.path(name))
	if err != nil {
		w.t.Fatal(err)
	}
	return string(text)
}

func TestNewModulePassesItsTestAndAnswersAsItsReadmeSays(t *testing.T) {
	w := newWorkshop(t, nil)
	w.shell(`trellis plugin new module --source "$source" "$PWD/web_hook" > printed`)
	blocks := shellBlock.FindAllStringSubmatch(w.read("web_hook/README.md"), -1)
	if len(blocks) != 2 {
		t.Fatalf("the README has other commands: %q", blocks)
	}
	_, printed, _ := strings.Cut(strings.ReplaceAll(w.read("printed"), "\n   ", "\n"), "\n")
	if !strings.HasSuffix(printed, "\n"+blocks[0][1]) {
		t.Fatalf("the command prints %q, and the README has %q", printed, blocks[0][1])
	}
	build, file, _ := strings.Cut(printed, "./broker -c ")
	w.shell(build, "ok  \texample.com/web_hook", "built broker")

	configuration := w.read("web_hook/" + strings.TrimSpace(file))
	configuration = strings.ReplaceAll(configuration, "127.0.0.1:8222", freeport.Addr(t))
	configuration += "authorization { timeout: 30 }\n"
	s := server.Start(t, server.Options{Program: w.path("web_hook/broker"), Config: configuration})
	request := strings.TrimSpace(strings.ReplaceAll(blocks[1][1], "127.0.0.1:4222", s.Addr()))
	w.shell(request+" --timeout 1m", "Hello, Ann!")
	if health := web.Of(s, t).Request("GET", "/healthz"); health.Status != 200 {
		t.Errorf("/healthz answers %d: %s", health.Status, health.Body)
	}
}
