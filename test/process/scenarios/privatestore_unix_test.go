//go:build integration && unix

package scenarios

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

func TestFurtherServersWithoutAStoreDirectoryGetPrivateOnes(t *testing.T) {
	t.Parallel()
	temporary := t.TempDir()
	options := server.Options{Config: "jetstream: enabled", Env: []string{"TMPDIR=" + temporary}}
	privateDir := func(s *server.Server) string {
		dir := strings.Split(s.WaitForAt("WRN", "Another server uses the default store directory").Text, `"`)[3]
		if info, err := os.Stat(dir); err != nil || info.Mode().Perm() != 0o700 || filepath.Dir(dir) != temporary {
			t.Fatalf("%s is no private directory: %v, %v", dir, info, err)
		}
		s.WaitFor(`Store Directory: "` + dir)
		return dir
	}
	first := server.Start(t, options)
	askJetStream(t, first, "STREAM.CREATE.FIRST", `{"name":"FIRST"}`)

	second := server.Start(t, options)
	used := privateDir(second)
	askJetStream(t, second, "STREAM.CREATE.SECOND", `{"name":"SECOND"}`)
	if line := second.Reload("jetstream: enabled\nmax_payload: 1000"); !strings.HasPrefix(line.Text, "Reloaded") {
		t.Error(line.Text)
	}
	if names := askJetStream(t, second, "STREAM.NAMES", ""); !strings.Contains(names, `["SECOND"]`) {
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

func TestSecondServerWithoutAStoreDirectoryFindsItsStreamsAgain(t *testing.T) {
	t.Parallel()
	var ports []string
	for range 3 {
		_, port, _ := strings.Cut(freeport.Addr(t), ":")
		ports = append(ports, port)
	}
	for name, c := range map[string]struct {
		args       func(i int) []string
		restartsIn []int // the order of the second starts
	}{
		"by name":  {func(i int) []string { return []string{"-n", fmt.Sprint("n", i)} }, []int{2, 1, 0}},
		"by port":  {func(i int) []string { return []string{"-p", ports[i]} }, []int{2, 1, 0}},
		"by order": {func(int) []string { return []string{"-p", "-1"} }, []int{0, 1, 2}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			env := []string{"TMPDIR=" + t.TempDir()}
			start := func(i int) *server.Server {
				return server.Start(t, server.Options{Config: "jetstream: enabled", Env: env, Args: c.args(i)})
			}
			var servers []*server.Server
			for i := range 3 {
				servers = append(servers, start(i))
				askJetStream(t, servers[i], fmt.Sprint("STREAM.CREATE.S", i), fmt.Sprintf(`{"name":"S%d"}`, i))
			}
			for _, s := range servers {
				s.Stop()
			}
			for _, i := range c.restartsIn {
				names := askJetStream(t, start(i), "STREAM.NAMES", "")
				if !strings.Contains(names, fmt.Sprintf(`["S%d"]`, i)) {
					t.Errorf("server %d has %s", i, names)
				}
			}
		})
	}
}

func TestPrivateStoreDirectoryIsNotOneThatOthersCanEnter(t *testing.T) {
	t.Parallel()
	options := server.Options{Config: "jetstream: enabled\nserver_name: n", Env: []string{"TMPDIR=" + t.TempDir()}}
	server.Start(t, options)
	dirOf := func(s *server.Server) string {
		return strings.Split(s.WaitForAt("WRN", "Another server uses the default store directory").Text, `"`)[3]
	}
	second := server.Start(t, options)
	open := dirOf(second)
	second.Stop()
	if err := errors.Join(os.Mkdir(open, 0o700), os.Chmod(open, 0o777)); err != nil {
		t.Fatal(err)
	}
	if dirOf(server.Start(t, options)) == open {
		t.Errorf("the server uses %s", open)
	}
}

func askJetStream(t *testing.T, s *server.Server, subject, body string) string {
	t.Helper()
	reply, err := natsgo.Connect(t, s.URL("")).Request("$JS.API."+subject, []byte(body), natsgo.Patience)
	if err != nil {
		t.Fatal(err)
	}
	return string(reply.Data)
}
