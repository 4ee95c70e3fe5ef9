package moduletest

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/cmd/program"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/sdk/option"
)

// picky demands that its word is the name of an account.
var picky = module.Module{
	Name: "probe", Options: option.NewTable(word),
	Check: func(o *config.Options, s *option.Settings, report *option.Report) {
		if o.Account(word.Get(s)) == nil {
			report.Errorf(s.PosOf("word"), "no such account")
		}
	},
}

func TestCheckOfAModuleFailsWithAPosition(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "server.conf")
	for name, wantErr := range map[string]bool{"A": false, "B": true} {
		text := "accounts { A {} }\n" + withWord(name)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		var output strings.Builder
		process := program.Process{Args: []string{"-t", "-c", file}, Stdout: &output, Stderr: &output}
		code := program.Run(t.Context(), process, picky)
		_, settings, err := picky.Load(file)
		for _, said := range []string{output.String(), fmt.Sprint(err)} {
			if strings.Contains(said, "server.conf:2:19: no such account") != wantErr {
				t.Errorf("account %s: %s", name, said)
			}
		}
		if (code != 0) != wantErr || word.Get(settings) != name {
			t.Errorf("account %s: exit code %d, settings %v", name, code, settings)
		}
	}
}
