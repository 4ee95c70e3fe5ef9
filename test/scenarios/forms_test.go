package scenarios

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/trellismq/trellis/test/server"
)

// TestForms compares what the program understands of the two forms of each file: the digest is made
// of the tree of options, so it tells a difference in any of them.
func TestForms(t *testing.T) {
	t.Parallel()
	t.Run("spec 10 #4 configuration files also run as TOML", func(t *testing.T) {
		secret := hash(t, "secret")
		for _, f := range []file{single, users, hashedToken, perms, full, run} {
			f = f.with("@HASH@", secret).with("@DEREK@", secret).with("@ROUTE@", secret).with("@PORT@", "4222")
			var digests []string
			f.in(t, func(t *testing.T, o server.Options) {
				o.Env = []string{"EVE_PASS=s3cr3t"}
				_, digest := checked(t, o)
				digests = append(digests, digest)
			})
			if len(digests) != 2 || digests[0] != digests[1] {
				t.Errorf("the forms of %s have the digests %q", f.name, digests)
			}
			f.converted(t).in(t, func(t *testing.T, o server.Options) {
				o.Env = []string{"EVE_PASS=s3cr3t"}
				if _, digest := checked(t, o); digest != digests[0] {
					t.Errorf("converted, %s has the digest %s, not %s", o.File, digest, digests[0])
				}
			})
		}
	})
}

// converted returns the file with each form made of the other by the program.
func (f file) converted(t *testing.T) file {
	t.Helper()
	convert := func(name, text string) string {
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
	return file{name: f.name, conf: convert("form.toml", f.toml), toml: convert("form.conf", f.conf)}
}

// checked runs -t on the file, expects it to be valid, and returns its digest.
func checked(t *testing.T, o server.Options) (*server.Server, string) {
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
	return s, found[1]
}
