//go:build integration && unix

package scripts

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

const adminSocket = "admin_socket: admin\n"

// answering returns a transform that replaces each payload.
func answering(text string) string { return fmt.Sprintf("export default () => ({ text: %q })", text) }

// admitting returns an authenticator that accepts one token.
func admitting(token string) string {
	return fmt.Sprintf(`export default (a) => a.token === %q ? { user: "ann" } : undefined`, token)
}

// scriptOn configures NAME.ts for the subject NAME.
func scriptOn(name, more string) string {
	return fmt.Sprintf("{ name: %s, script: %[1]s.ts, on: publish, subjects: %[1]s, %s }\n", name, more)
}

// expectCommand runs a command for the server's admin socket.
func expectCommand(t *testing.T, s *server.Server, command string, succeeds bool, words ...string) {
	t.Helper()
	out, err := trellis(t, s.Path(""), append(strings.Fields(command), "--socket", "admin")...)
	if (err == nil) != succeeds {
		t.Errorf("%s: %v\n%s", command, err, out)
	}
	for _, word := range words {
		if !strings.Contains(out, word) {
			t.Errorf("%s does not print %q:\n%s", command, word, out)
		}
	}
}

// expectResult logs in with a token, and checks what becomes of a message.
func expectResult(t *testing.T, s *server.Server, token, subject, want string) {
	t.Helper()
	nc := natsgo.Connect(t, s.URL(""), nats.Token(token))
	defer nc.Close()
	sub := natsgo.Subscribe(t, nc, subject)
	natsgo.Publish(t, nc, subject, `{"card": 4111}`)
	natsgo.Expect(t, sub, subject, want)
}

func TestReloadKeepsAWorkingOptionalScriptWhoseFileIsFaulty(t *testing.T) {
	t.Parallel()
	const optional = "required: false, on_error: pass"
	config := func(maskOptions, other string) string {
		return adminSocket + "auth: [{ script: door.ts, required: false }]\n" +
			"transforms: [" + scriptOn("mask", optional+maskOptions) + scriptOn(other, "") + "]"
	}
	for name, fault := range map[string]string{
		"syntax error":     "export default (m => {",
		"throws at once":   "missing(); export default () => {}",
		"no function":      "export const a = 1",
		"a missing import": `import "./absent"; export default () => {}`,
		"deleted":          "",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := folder(t, "mask.ts", answering("masked"), "door.ts", admitting("old"),
				"first.ts", answering("first"), "second.ts", answering("second"))
			s := start(t, server.Options{Dir: dir, Config: config("", "first")})
			for _, file := range []string{"mask.ts", "door.ts"} {
				s.Write(file, fault)
				if name == "deleted" {
					must(t, os.Remove(s.Path(file)))
				}
			}
			rewrite := func(text string) { s.Write("server.conf", text) }

			rewrite(config(", limits { timeout: 7s }", "second")) // the old code cannot run with this entry
			expectCommand(t, s, "config reload", false, "mask")
			expectResult(t, s, "old", "mask", "masked")
			expectResult(t, s, "old", "first", "first")

			rewrite(strings.Replace(config("", "second"), "name: mask", "name: renamed", 1))
			expectCommand(t, s, "config reload", false, "renamed")
			expectResult(t, s, "old", "mask", "masked")

			rewrite(config("", "second"))
			expectCommand(t, s, "config reload", false, "transform/mask keeps its old version", "auth/door keeps")
			expectResult(t, s, "old", "mask", "masked")
			expectResult(t, s, "old", "second", "second")

			s.Write("mask.ts", answering("mended"))
			s.Write("door.ts", admitting("new"))
			expectCommand(t, s, "config reload", true, "transform/mask: new code")
			expectResult(t, s, "new", "mask", "mended")
		})
	}
}

func TestPluginReloadLeavesOtherPluginsAndTheirFilesAlone(t *testing.T) {
	t.Parallel()
	dir := folder(t, "a.ts", answering("a1"), "b.ts", answering("b1"), "door.ts", admitting("old"),
		"c.json", `{"type": "object"}`)
	s := start(t, server.Options{Dir: dir, Config: adminSocket + "auth: [{ script: door.ts }]\ntransforms: [" +
		scriptOn("a", "") + scriptOn("b", "") +
		"{ name: c, driver: schema, on: publish, subjects: c, config { file: c.json } }]"})
	s.Write("door.ts", admitting("new"))
	for round, others := range [][2]string{{answering("b2"), `{"type": "array"}`}, {"half wri", "{"}} {
		s.Write("a.ts", answering(fmt.Sprint("a", round+2)))
		s.Write("b.ts", others[0])
		s.Write("c.json", others[1])
		expectCommand(t, s, "plugin reload a", true)
		expectResult(t, s, "old", "a", fmt.Sprint("a", round+2))
		expectResult(t, s, "old", "b", "b1")
		expectResult(t, s, "old", "c", `{"card": 4111}`)
	}
	s.Write("a.ts", answering("a4"))
	expectCommand(t, s, "plugin reload door", true)
	expectResult(t, s, "new", "a", "a3")

	s.Write("b.ts", answering("b2"))
	s.Write("c.json", "{}")
	expectCommand(t, s, "config reload", true, "transform/a: new code", "transform/b: new code")
	expectResult(t, s, "new", "b", "b2")
}

func TestReloadNamesANewOptionalScriptThatDoesNotRun(t *testing.T) {
	t.Parallel()
	s := start(t, server.Options{Dir: folder(t, "mask.ts", "export default (m => {"), Config: adminSocket})
	s.Write("server.conf", adminSocket+"transforms: ["+scriptOn("mask", "required: false")+"]")
	expectCommand(t, s, "config reload", false, "transform/mask is not running")
	expectCommand(t, s, "config reload", true) // it is no news any more
}
