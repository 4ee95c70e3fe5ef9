//go:build integration

package projects

import (
	"bufio"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/server"
)

// shellBlocks returns the commands of a page's section.
func (w workshop) shellBlocks(page, heading string) (blocks []string) {
	w.t.Helper()
	_, section, _ := strings.Cut(w.readSource(page), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, block := range shellBlock.FindAllStringSubmatch(section, -1) {
		blocks = append(blocks, block[1])
	}
	if len(blocks) == 0 {
		w.t.Fatalf("%s has no commands under %q", page, heading)
	}
	return blocks
}

func (w workshop) readSource(name string) string {
	w.t.Helper()
	text, err := os.ReadFile(filepath.Join(w.source, name))
	if err != nil {
		w.t.Fatal(err)
	}
	return string(text)
}

// inCheckout runs commands in the checkout as they are printed, except that the program "broker" is in the workshop.
func (w workshop) inCheckout(commands string, texts ...string) {
	w.t.Helper()
	const prelude = `cd "$1"; program=$2 broker=$3; trellis() { "$program" "$@"; }; `
	commands = strings.NewReplacer("-o broker", `-o "$broker"`, "./broker", `"$broker"`).Replace(commands)
	args := []string{"-e", "-c", prelude + commands, "bash", w.source, server.Binary(w.t), w.path("broker")}
	w.run("bash", args, true, texts...)
}

func TestModulesPageBuildsAndRunsTheExample(t *testing.T) {
	w := newWorkshop(t, nil)
	blocks := w.shellBlocks("docs/plugins/modules.md", "Build and run it")
	build, file, found := strings.Cut(blocks[0], "./broker -c ")
	if !found || len(blocks) != 2 {
		t.Fatalf("the page has other commands: %q", blocks)
	}
	w.inCheckout(build)
	address := freeport.Addr(t)
	ports := strings.NewReplacer("127.0.0.1:4333", address) // flags replace the port of NATS
	configuration := ports.Replace(w.readSource(strings.TrimSpace(file)))
	server.Start(t, server.Options{Program: w.path("broker"), Config: configuration})

	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(buildTime))
	lines := bufio.NewReader(conn)
	expect := func(want string) {
		t.Helper()
		if got, err := lines.ReadString('\n'); got != want {
			t.Fatalf("got %q, %v; want %q", got, err, want)
		}
	}
	io.WriteString(conn, "login ann secret\nsub news\n")
	expect("ok\n")
	expect("ok\n")
	w.inCheckout(ports.Replace(blocks[1]))
	expect("msg news hello\n")
}
