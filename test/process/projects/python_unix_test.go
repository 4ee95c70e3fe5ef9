//go:build integration && unix

package projects

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/plugins/process"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
)

func TestPythonProjects(t *testing.T) {
	testsize.BuildsProject(t)
	t.Parallel()
	need(t, "python")
	auth, transform := newProject(t, "auth", "python"), newProject(t, "transform", "python")
	expectClean := trackProject(t, auth)
	trellis(t, auth, "plugin", "build")
	passesUnitTests(t, auth)
	expectClean()
	if err := os.Symlink(filepath.Join(auth, ".venv"), filepath.Join(transform, ".venv")); err != nil {
		t.Fatal(err)
	}
	online(t, transform, "env", "PIP_NO_INDEX=1", server.Binary(t), "plugin", "build")
	passesUnitTests(t, transform)
	rebuild := func(t *testing.T, folder, source, cases string) {
		write(t, folder, "src/main.py", testdata(t, source))
		write(t, folder, "cases.json", cases)
		trellis(t, folder, "plugin", "build")
		conforms(t, folder, "")
	}

	t.Run("a failed build keeps the archive", func(t *testing.T) {
		archive, source := filepath.Join(auth, "mine.pyz"), readText(t, filepath.Join(auth, "src", "main.py"))
		good := readText(t, archive)
		defer write(t, auth, "src/main.py", source)
		write(t, auth, "src/main.py", "import no_such_module\n"+source)
		for _, command := range []string{"python3 kit/build.py mine.pyz", "trellis plugin build"} {
			output, err := terminal(t, auth, command).CombinedOutput()
			if err == nil || !strings.Contains(string(output), "no_such_module") || readText(t, archive) != good {
				t.Errorf("%s has replaced the archive, or not failed: %v\n%s", command, err, output)
			}
		}
	})
	t.Run("auth", func(t *testing.T) {
		conforms(t, auth, "")
		serves["auth"](t, server.Start(t, server.Options{Dir: auth, Args: []string{"-c", "mine.conf"}}))
		rebuild(t, auth, "python_auth.py", testdata(t, "python_auth.json"))
		checkAuthProbe(t, auth, "src/main.py", "testdata/auth_probe.py", `process: "./mine.pyz"`)
		write(t, auth, "src/main.py", testdata(t, "identity.py"))
		trellis(t, auth, "plugin", "build")
		checkIdentities(t, process.NewPrograms(), filepath.Join(auth, "mine.pyz"), `{"start_timeout": "2m"}`)
	})
	t.Run("transform", func(t *testing.T) {
		conforms(t, transform, "")
		serves["transform"](t, server.Start(t, server.Options{Dir: transform, Args: []string{"-c", "mine.conf"}}))
		rebuild(t, transform, "python_transform.py", `{"cases": [
			{"name": "keeps", "message": {"subject": "a.keep"}},
			{"name": "fails", "message": {"subject": "a.b"}, "fails": true}]}`)
		write(t, transform, "cases.json", randomCases(t))
		conforms(t, transform, "transform/batches")

		s := server.Start(t, server.Options{Dir: transform, Config: `transforms: [
			{ name: mine, process: "./mine.pyz", on: publish, subjects: ">", on_error: pass, config: { SUFFIX: x } }
		], admin_socket: admin`})
		s.WaitForAt("INF", "imported")
		s.WaitForAt("WRN", "opened with x")
		nc := natsgo.Connect(t, s.URL(""))
		all := natsgo.Subscribe(t, nc, ">")
		natsgo.Publish(t, nc, "a.b", "passes")
		natsgo.Expect(t, all, "a.b", "passes")
		s.WaitFor("transform failed on a message")
		expectOnlyInQuarantine(t, s, transform, "main.py:38: no such action")
		large := strings.Repeat("\xff", 400<<10)
		natsgo.Publish(t, nc, "a.split", large)
		natsgo.Expect(t, all, "a.split.x", large)
		natsgo.Expect(t, all, "a.split", large+large)

		checkProbe(t, transform, "src/main.py", "testdata/probe.py", `process: "./mine.pyz"`)
	})
	t.Run("publish", func(t *testing.T) {
		write(t, transform, "src/main.py", testdata(t, "publish.py"))
		trellis(t, transform, "plugin", "build")
		checkPublications(t, process.NewPrograms(), filepath.Join(transform, "mine.pyz"), `{"start_timeout": "2m"}`)
	})
}

func testdata(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// randomCases returns seeded cases for python_transform.py. They check the kit's frames against the broker's.
func randomCases(t *testing.T) string {
	random := rand.New(rand.NewPCG(1, 2))
	text := func(least int) string {
		letters := make([]rune, least+random.IntN(40))
		for i := range letters {
			letters[i] = []rune("az0ü🌍")[random.IntN(5)]
		}
		return string(letters)
	}
	type object = map[string]any
	var cases []object
	for i := range 200 {
		action := []string{"keep", "drop", "reject", "swap", "split"}[random.IntN(5)]
		subject, reply, payload := text(1)+"."+action, text(1), text(0)
		header := []string{"", "NATS/1.0\r\nA: " + text(1) + "\r\n\r\n"}[random.IntN(2)]
		message := func(subject, payload string) object {
			return object{"subject": subject, "reply": reply, "header": header, "payload": payload}
		}
		c := object{"name": fmt.Sprint(action, i), "account": "SHOP", "message": message(subject, payload)}
		switch action {
		case "drop":
			c["dropped"] = true
		case "reject":
			c["rejected"] = "publish in SHOP"
		case "swap":
			c["becomes"] = []object{{"subject": reply, "reply": subject, "payload": header}}
		case "split":
			c["becomes"] = []object{message(subject+".out", payload), message(subject, payload+payload)}
		}
		cases = append(cases, c)
	}
	encoded, err := json.Marshal(object{"cases": cases})
	if err != nil {
		t.Fatal(err)
	}
	return string(encoded)
}
