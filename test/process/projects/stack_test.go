//go:build integration

package projects

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
)

func TestTrapsShowTheirStackInATestAndInTheLog(t *testing.T) {
	testsize.BuildsProject(t)
	t.Parallel()
	for language, kit := range map[string]struct {
		file, source string
		failures     map[string]string // a pattern for each subject
	}{
		"c": {"mine.c", "testdata/stack.c", map[string]string{
			"orders.read": `trapped: out of bounds memory access in read_far, from trellis_message`,
			"orders.spin": `ran out of fuel in spin, from trellis_message, from trellis_transform`,
		}},
		"rust": {"src/lib.rs", "testdata/stack.rs", map[string]string{
			"orders.read":  `trapped: out of bounds memory access in mine::read_far, from .*trellis_transform`,
			"orders.spin":  `ran out of fuel in mine::spin, from .*trellis_transform`,
			"orders.hoard": `trapped: unreachable in .*alloc::.*, from mine::hoard`,
		}},
	} {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			need(t, language)
			folder := newProject(t, "transform", language)
			write(t, folder, kit.file, readText(t, kit.source))
			for subject, pattern := range kit.failures {
				want := regexp.MustCompile(pattern)
				test := exec.CommandContext(t.Context(), server.Binary(t), "plugin", "test", "--message", subject)
				test.Dir = folder
				// AssemblyScript's wasm-opt must not be in the path: clang would run it, and it removes the names.
				test.Env = append(environment(), "PATH="+strings.Join(toolPath(), ":"))
				out, _ := test.CombinedOutput()
				if !want.Match(out) {
					t.Fatalf("plugin test: want %s in:\n%s", want, out)
				}
				// The log has only the first failure in a period, so each needs a server of its own.
				s := server.Start(t, server.Options{Dir: folder, Args: []string{"-c", "mine.conf"}})
				natsgo.Publish(t, natsgo.Connect(t, s.URL("")), subject, "")
				s.WaitFor(string(want.Find(out)))
				s.Stop()
			}
		})
	}
}
