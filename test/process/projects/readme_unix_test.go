//go:build integration && unix

package projects

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/gotool"
	"github.com/trellismq/trellis/test/kit/installed"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/shortdir"
	"github.com/trellismq/trellis/test/kit/testsize"
)

func TestReadmeWorksFromTopToBottom(t *testing.T) {
	testsize.BuildsProject(t)
	typeReadme(t, func(string) bool { return true })
}

func TestReadmeWorksWithoutTheSectionsThatCompile(t *testing.T) {
	compiles := regexp.MustCompile(`trellis plugin build`)
	typeReadme(t, func(section string) bool { return !compiles.MatchString(section) })
}

var (
	fencedBlock = regexp.MustCompile("(?s)```(\\w*)\n(.*?)```")
	// fileComment is the first line of a block that the reader saves.
	fileComment = regexp.MustCompile(`^(?:#|//) (add to )?(\w+\.\w+)\n`)
	// excerptComment is the first line of a block that shows a part of a file. "// ..." stands for omitted lines.
	excerptComment = regexp.MustCompile(`^// from (\S+)\n`)
	// serverCommand keeps running in its terminal.
	serverCommand = regexp.MustCompile(`^(?:\(cd (\w+) && )?trellis -c ([\w.]+)\)?$`)
)

// reader types the README in one folder, which stands in for the clone.
type reader struct {
	t        *testing.T
	dir      string
	programs string         // the folder that "go install" has put trellis into
	server   *server.Server // of the current section, or nil
	conn     *nats.Conn
	seen     *nats.Subscription
}

func newReader(t *testing.T) *reader {
	installed.Need(t, "bash")
	r := &reader{t: t, dir: shortdir.New(t), programs: t.TempDir()}
	r.must(os.Symlink(server.Binary(t), filepath.Join(r.programs, "trellis")))
	return r
}

// typeReadme follows the selected sections. Package examples and .ci/run have the go commands above them.
func typeReadme(t *testing.T, selected func(section string) bool) {
	t.Parallel()
	r := newReader(t)
	source, err := gotool.ModuleRoot()
	r.must(err)
	r.must(os.Symlink(filepath.Join(source, "examples"), filepath.Join(r.dir, "examples")))
	readme := readText(t, filepath.Join(source, "README.md"))
	for text := range readmeResults {
		if !strings.Contains(readme, text) {
			t.Errorf("the README has no command with %q", text)
		}
	}
	for _, section := range strings.Split(readme, "\n## ")[1:] {
		if selected(section) {
			r.follow(section)
		}
	}
}

func (r *reader) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *reader) follow(section string) {
	for _, block := range fencedBlock.FindAllStringSubmatch(section, -1) {
		language, text := block[1], block[2]
		switch {
		case strings.HasPrefix(text, "sudo "): // test/process/deploy runs that one under systemd
		case language == "sh":
			for command := range strings.Lines(strings.ReplaceAll(text, "\\\n", "")) {
				r.enter(strings.TrimSpace(command))
			}
		case fileComment.MatchString(text):
			r.save(text)
		case excerptComment.MatchString(text):
			r.compareExcerpt(text)
		case !strings.Contains(text, "example.com"): // test/process/auth runs that one against a web service
			r.t.Errorf("this block names no file:\n%s", text)
		}
	}
	if r.server == nil {
		return
	}
	r.server.Signal(os.Interrupt)
	if code := r.server.Wait(); code != 0 {
		r.t.Fatalf("the server exits with %d", code)
	}
	r.server = nil
}

// save writes a block to the file in its first line.
func (r *reader) save(block string) {
	file := fileComment.FindStringSubmatch(block)
	path := filepath.Join(r.dir, file[2])
	if file[1] != "" {
		block = readText(r.t, path) + block
	}
	r.must(os.WriteFile(path, []byte(block), 0o600))
}

// compareExcerpt checks that the file in a block's first line has the block's code, whatever its indentation.
func (r *reader) compareExcerpt(block string) {
	comment := excerptComment.FindStringSubmatch(block)
	words := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	rest := words(readText(r.t, filepath.Join(r.dir, comment[1])))
	for part := range strings.SplitSeq(strings.TrimPrefix(block, comment[0]), "// ...\n") {
		_, after, found := strings.Cut(rest, words(part))
		if !found {
			r.t.Errorf("%s lacks:\n%s", comment[1], part)
		}
		rest = after
	}
}

// enter runs a command, and checks its result. Only the server's port is replaced.
func (r *reader) enter(command string) {
	r.t.Log(command)
	if start := serverCommand.FindStringSubmatch(command); start != nil {
		if r.server != nil {
			r.t.Fatal("another server has the port")
		}
		r.server = server.Start(r.t, server.Options{
			Dir: filepath.Join(r.dir, start[1]), Args: []string{"-c", start[2]}, Timeout: buildTime,
			Env: []string{"PATH=" + r.programs + string(os.PathListSeparator) + os.Getenv("PATH")},
		})
	} else {
		var variables []string
		if r.server != nil {
			variables = append(variables, "NATS_URL="+r.server.URL(""))
		}
		out, err := terminal(r.t, r.dir, command, variables...).CombinedOutput()
		if err != nil {
			r.t.Fatalf("%v\n%s", err, out)
		}
	}
	for text, check := range readmeResults {
		if strings.Contains(command, text) {
			check(r)
		}
	}
}

func (r *reader) watch(credentials, subject string) {
	quiet := nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})
	r.conn = natsgo.Connect(r.t, r.server.URL(credentials), nats.NoReconnect(), quiet)
	r.seen = natsgo.Subscribe(r.t, r.conn, subject)
}

func (r *reader) streams() nats.JetStreamContext {
	js, err := r.conn.JetStream(nats.MaxWait(server.Patience))
	r.must(err)
	return js
}

func (r *reader) expectTenant(name string) {
	natsgo.Publish(r.t, r.conn, "events.login", "ann")
	natsgo.Expect(r.t, r.seen, name+".events.login", "ann")
}

// readmeResults checks what the README promises, after the command that contains the key.
var readmeResults = map[string]func(r *reader){
	"trellis pub orders.new tea": func(r *reader) {
		r.watch("", "orders.>")
		_, err := r.streams().AddStream(&nats.StreamConfig{Name: "notes"}) // one that is not declared
		r.must(err)
		for _, subject := range []string{"notes", "orders.new"} {
			_, err = r.streams().Publish(subject, []byte("milk"))
			r.must(err)
		}
	},
	"trellis config reload": func(r *reader) {
		r.server.WaitFor("Stream was moved to another store")
		r.server.WaitFor(`Store "default" has moved to store "lite"`)
		for stream, want := range map[string]string{"notes": "milk", "ORDERS": "tea"} {
			if m, err := r.streams().GetMsg(stream, 1); err != nil || string(m.Data) != want {
				r.t.Errorf("%s: message %v, error %v", stream, m, err)
			}
		}
	},
	"trellis -c door.conf": func(r *reader) {
		natsgo.Connect(r.t, r.server.URL(""), nats.UserInfo("ann", "open sesame")).Close()
		if nc, err := nats.Connect(r.server.URL("ann:barley")); err == nil {
			nc.Close()
			r.t.Error("a wrong password was accepted")
		}
	},
	"trellis -c mix.toml": func(r *reader) {
		r.watch("open-sesame", "orders.>")
		_, err := r.streams().AddStream(&nats.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}})
		r.must(err)
		_, err = r.streams().Publish("orders.new", []byte(`{"card":"4111"}`))
		r.must(err)
		natsgo.Expect(r.t, r.seen, "orders.new", `{"card":"***"}`)
	},
	"trellis -c mask.conf": func(r *reader) { r.watch("", "orders.>") },
	`"card":"4111"`: func(r *reader) {
		natsgo.Expect(r.t, r.seen, "orders.new", `{"total":5,"card":"***"}`)
		natsgo.Publish(r.t, r.conn, "orders.new", `{"id":1790000000123456789,"total":5,"card":"4111 1111 1111 1111"}`)
		natsgo.Expect(r.t, r.seen, "orders.new", `{"id":1790000000123456789,"total":5,"card":"***"}`)
		m, err := r.conn.Request("orders.new", []byte(`{"total":-1}`), server.Patience)
		r.must(err)
		if !strings.Contains(m.Header.Get("Description")+string(m.Data), "rejected by mask: negative total") {
			r.t.Errorf("a negative total gets %v %s", m.Header, m.Data)
		}
	},
	"trellis -c deploy.conf":  func(r *reader) { r.watch("", "*.events.>") },
	`"tenant":"acme"`:         func(r *reader) { r.expectTenant("ACME") },
	`"tenant":"globex"`:       func(r *reader) { r.expectTenant("GLOBEX") },
	"trellis plugin rollback": func(r *reader) { r.expectTenant("ACME") },
}
