//go:build integration

package scenarios

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/howto"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// TestForms compares the digests of documented files, of the TOML forms in testdata, and of the conversions of both.
// A digest covers the tree of options, so it shows a difference in any of them.
func TestForms(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	t.Run("spec 10 #4 configuration files also run as TOML", func(t *testing.T) {
		for name, scenario := range map[string]int{"single": 3, "users": 4, "token": 4, "perms": 5, "full": 6} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				d := howto.Read(t, scenario).Dir(t)
				d.KeepPorts = true // no port is opened
				toml, err := os.ReadFile(filepath.Join("testdata", name+".toml"))
				if err != nil {
					t.Fatal(err)
				}
				digest := func(file, text string) string {
					return checked(t, server.Options{File: file, Config: text, Env: []string{"EVE_PASS=s3cr3t"}})
				}
				conf := d.File(name + ".conf")
				want := digest("documented.conf", conf)
				for file, text := range map[string]string{
					"written.toml":   string(toml),
					"converted.toml": convert(t, "form.conf", conf),
					"converted.conf": convert(t, "form.toml", string(toml)),
				} {
					if got := digest(file, text); got != want {
						t.Errorf("%s has the digest %s, not %s", file, got, want)
					}
				}
			})
		}
	})
}

// convert returns a configuration in the other language.
func convert(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command(server.Binary(t), "config", "convert", path).Output()
	if err != nil {
		t.Fatalf("converting %s: %v", name, err)
	}
	return string(out)
}

// toTOML converts a server's configuration file, if it has one.
func toTOML(t *testing.T, o *server.Options) {
	if o.Config != "" {
		o.Config = convert(t, "form.conf", o.Config)
		o.File = strings.TrimSuffix(cmp.Or(o.File, "server"), ".conf") + ".toml"
	}
}

// checked runs -t on the file, expects it to be valid, and returns its digest.
func checked(t *testing.T, o server.Options) string {
	t.Helper()
	o.Listen, o.Args = "none", []string{"-t"}
	s := server.Launch(t, o)
	code := s.Wait()
	file := regexp.QuoteMeta(o.File)
	valid := name + `: configuration file ` + file + ` is valid \((sha256:[0-9a-f]{64})\)`
	form := regexp.MustCompile(`^` + valid + `\n$`)
	found := form.FindStringSubmatch(s.Stderr())
	if code != 0 || s.Stdout() != "" || found == nil {
		t.Fatalf("exit code %d, stdout %q, stderr %q", code, s.Stdout(), s.Stderr())
	}
	return found[1]
}
