//go:build unix

package dependencies

import (
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/trellismq/trellis/test/kit/testsize"
)

// These tests reload a server while a file that a dependency needs is missing or cut off.

// goesOnWithoutFiles calls spoil, and checks that only a reload which leaves the dependency alone is applied. edit
// changes the dependency's entry, but not the names of its files.
func goesOnWithoutFiles(t *testing.T, d *dependency, spoil func(), edit *strings.Replacer) {
	c := startCluster(t, d, 1)
	b := c.brokers[0]
	spoil()
	c.reloads()
	b.WaitFor("is kept, and will read its files when it can")
	if d.program == "" {
		d.Refuse() // so that the work needs a new connection
		d.Restore()
	}
	c.recovers()

	if line := b.Reload(edit.Replace(b.config())); strings.HasPrefix(line.Text, "Reloaded") {
		t.Error("a reload has applied a changed entry whose file is bad")
	}
	c.recovers()

	b.Signal(syscall.SIGTERM)
	b.Wait()
	b.launch()
	if !strings.Contains(b.config(), "required: false") && b.becomesReady() {
		t.Error("the server has started with a bad file")
	}
}

func TestReloadGoesOnWithTheCredentialsThatWereReadLast(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	for name, k := range map[string]struct {
		start func(*testing.T) *dependency
		edit  *strings.Replacer
	}{
		"dsn_file":     {mysqlStore, strings.NewReplacer(`/dsn"`, `/./dsn"`)},
		"resolver_tls": {accountResolver, strings.NewReplacer(`/ca.pem"`, `/./ca.pem"`)},
	} {
		for state, spoil := range map[string]func(path string, whole []byte) error{
			"missing": func(path string, _ []byte) error { return os.Remove(path) },
			"empty":   func(path string, _ []byte) error { return os.Truncate(path, 0) },
			"half":    func(path string, whole []byte) error { return os.Truncate(path, int64(len(whole)/2)) },
			"no end":  func(path string, whole []byte) error { return os.Truncate(path, int64(len(whole)-3)) },
		} {
			t.Run(name+"/"+state, func(t *testing.T) {
				t.Parallel()
				d := k.start(t)
				goesOnWithoutFiles(t, d, func() {
					for file, whole := range d.credentials.files {
						must(t, spoil(d.credentials.path(file), whole))
					}
				}, k.edit)
			})
		}
	}
}

func TestReloadKeepsAPluginWhoseProgramIsMissing(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	test := func(name string, c contract, options string, edit *strings.Replacer) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := c.asProcess(t)
			own := d.config
			d.config = func(b *broker) string { return strings.Replace(own(b), "process:", options+"process:", 1) }
			goesOnWithoutFiles(t, d, func() { must(t, os.Remove(d.program)) }, edit)
		})
	}
	otherTimeout := strings.NewReplacer(`start_timeout: "`, `start_timeout: "1`)
	otherSubject := strings.NewReplacer(`subject: "out.`, `subject: "out.other`)
	test("authenticator", authPlugin, "", otherTimeout)
	test("store", storePlugin, "", otherTimeout)
	test("transform", transformPlugin, "", otherSubject)
	test("optional transform", transformPlugin, "required: false, ", otherSubject)
}

func TestReloadKeepsAnOptionalPluginWhoseProgramIsCutOff(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	for name, c := range map[string]contract{"authenticator": authPlugin, "transform": transformPlugin} {
		for _, mode := range []os.FileMode{0o600, 0o700} {
			t.Run(name+"/"+mode.String(), func(t *testing.T) {
				t.Parallel()
				d := c.asProcess(t)
				own := d.config
				d.config = func(b *broker) string {
					return strings.Replace(own(b), "process:", "required: false, process:", 1)
				}
				c := startCluster(t, d, 1)
				must(t, os.Remove(d.program))
				must(t, os.WriteFile(d.program, []byte("\x7fELF"), mode))
				c.reloads()
				c.brokers[0].WaitFor("The plugin is kept")
				c.recovers()
			})
		}
	}
}
