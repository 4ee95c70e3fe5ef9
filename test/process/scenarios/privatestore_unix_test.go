//go:build integration && unix

package scenarios

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

func TestFurtherServersWithoutAStoreDirectoryGetPrivateOnes(t *testing.T) {
	t.Parallel()
	temporary := t.TempDir()
	options := server.Options{Config: "jetstream: enabled", Env: []string{"TMPDIR=" + temporary}}
	ask := func(s *server.Server, subject, body string) string {
		reply, err := natsgo.Connect(t, s.URL("")).Request("$JS.API."+subject, []byte(body), natsgo.Patience)
		if err != nil {
			t.Fatal(err)
		}
		return string(reply.Data)
	}
	privateDir := func(s *server.Server) string {
		dir := strings.Split(s.WaitForAt("WRN", "Another server uses the default store directory").Text, `"`)[3]
		if info, err := os.Stat(dir); err != nil || info.Mode().Perm() != 0o700 || filepath.Dir(dir) != temporary {
			t.Fatalf("%s is no private directory: %v, %v", dir, info, err)
		}
		s.WaitFor(`Store Directory: "` + dir)
		return dir
	}
	first := server.Start(t, options)
	ask(first, "STREAM.CREATE.FIRST", `{"name":"FIRST"}`)

	second := server.Start(t, options)
	used := privateDir(second)
	ask(second, "STREAM.CREATE.SECOND", `{"name":"SECOND"}`)
	if line := second.Reload("jetstream: enabled\nmax_payload: 1000"); !strings.HasPrefix(line.Text, "Reloaded") {
		t.Error(line.Text)
	}
	if names := ask(second, "STREAM.NAMES", ""); !strings.Contains(names, `["SECOND"]`) {
		t.Errorf("the second server has %s", names)
	}

	third := server.Start(t, server.Options{Config: "max_payload: 1000", Env: options.Env})
	if line := third.Reload("jetstream: enabled"); !strings.HasPrefix(line.Text, "Reloaded") {
		t.Fatal(line.Text)
	}
	unused := privateDir(third)
	second.Stop()
	third.Stop()
	if _, err := os.Stat(used); err != nil {
		t.Errorf("a directory with a stream was removed: %v", err)
	}
	if _, err := os.Stat(unused); err == nil {
		t.Error("a directory without streams was left behind")
	}

	// The same directory is not shared when it is configured.
	options.Args = []string{"-sd", filepath.Join(temporary, "nats", "jetstream")}
	refused := server.Launch(t, options)
	if refused.Wait() != 1 || !strings.Contains(refused.Stderr(), "open elsewhere") {
		t.Errorf("a configured directory that is in use gives:\n%s", refused.Stderr())
	}
}
