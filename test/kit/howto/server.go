package howto

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/trellismq/trellis/test/kit/server"
)

var setsAddress = regexp.MustCompile(`(?m)^(listen|net)\b`)

// Server returns the options for a command that starts a server, with the changes and then Edit applied. The file
// after -c comes from the page, or else from the directory. Unless that file sets the address, the server listens on
// 127.0.0.1, at the port given with -p or at the one that replaces 4222.
func (d *Dir) Server(selector string, changes ...func(*server.Options)) server.Options {
	d.tb.Helper()
	o := server.Options{Dir: d.Path, Listen: d.Addr("4222")}
	words := d.words(selector)
	for len(words) > 1 && strings.Contains(words[0], "=") {
		o.Env, words = append(o.Env, words[0]), words[1:]
	}
	o.Program, o.Args = filepath.Join(d.programs(), words[0]), words[1:]
	if i := slices.Index(o.Args, "-p"); i >= 0 {
		o.Listen = "127.0.0.1:" + o.Args[i+1]
	}
	if i := slices.Index(o.Args, "-c"); i >= 0 {
		o.File = o.Args[i+1]
		o.Args = slices.Delete(o.Args, i, i+2)
		var documented bool
		if o.Config, documented = d.lookUp(o.File); !documented {
			o.Config = d.Read(o.File)
		}
		if setsAddress.MatchString(o.Config) {
			o.Listen = "none"
		}
	}
	for _, change := range changes {
		change(&o)
	}
	if d.Edit != nil {
		d.Edit(&o)
	}
	return o
}

// Start starts a documented server and waits until it accepts clients. By the end of the test, its standard error
// must have the lines that the page shows.
func (d *Dir) Start(selector string, changes ...func(*server.Options)) *server.Server {
	d.tb.Helper()
	s := server.Start(d.tb, d.Server(selector, changes...))
	e := d.scenario.command(d.tb, selector)
	d.scenario.use(e)
	d.tb.Cleanup(func() {
		if !d.tb.Failed() && !d.tb.Skipped() {
			d.await(e, e.output, s.Stderr)
		}
	})
	return s
}

// Fails expects a documented server to exit with code 1 and the lines that the page shows. It returns the output.
func (d *Dir) Fails(selector string) string {
	d.tb.Helper()
	s := server.Launch(d.tb, d.Server(selector))
	if code := s.Wait(); code != 1 {
		d.tb.Errorf("%s: exit code %d, want 1:\n%s", d.Script(selector), code, s.Stderr())
	}
	d.Check(selector, s.Stderr())
	return s.Stderr()
}

// Replace returns a change for Server that replaces text in the configuration, which must contain it.
func (d *Dir) Replace(old, text string) func(*server.Options) {
	return func(o *server.Options) {
		d.tb.Helper()
		if !strings.Contains(o.Config, old) {
			d.tb.Fatalf("%s: %s does not contain %q", d.scenario.page, o.File, old)
		}
		o.Config = strings.ReplaceAll(o.Config, old, text)
	}
}
