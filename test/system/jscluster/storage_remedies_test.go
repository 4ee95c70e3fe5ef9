//go:build integration

package jscluster

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestPrintedRemediesForStorageEditsWorkWhenPasted(t *testing.T) {
	for _, syntax := range []string{"NATS", "TOML"} {
		for seed := range testsize.Pick(4, 30) {
			t.Run(fmt.Sprintf("%s, seed %d", syntax, seed), func(t *testing.T) {
				vnet.Test(t, func(t *testing.T) { startEdits(t, 1, uint64(seed), syntax == "TOML").followRemedy() })
			})
		}
	}
}

// followRemedy takes a store with a stream out of the block in a random way, and does what the refusal says.
func (r *editRun) followRemedy() {
	s := r.Servers[0]
	main := editedStore{name: "main", driver: "file", path: "main"}
	r.rollOut(editedBlock{stores: []editedStore{main}, roles: [2]string{"main"}})
	r.addStream()
	r.expectServing()
	edited := r.edit(s)
	for strings.Contains(edited.String(), "main { driver: file") {
		edited = r.edit(s)
	}
	r.configure(s, edited.String())
	refusal := fmt.Sprint(s.Node().Reload(r.t.Context()))
	r.t.Log(refusal)
	var pasted string
	for i, part := range strings.Split(refusal, "`") {
		if i%2 == 1 && !strings.HasPrefix(part, "trellis") {
			pasted += strings.ReplaceAll(part, "...", "1048576") + "\n" // journal_size
		}
	}
	if !strings.Contains(pasted, "main") {
		r.t.Fatal("the refusal has no settings")
	}
	if !strings.Contains(refusal, "cannot be renamed") {
		pasted += edited.linesBeside(pasted)
	}
	pasted = strings.ReplaceAll(pasted, "DIR", filepath.ToSlash(filepath.Join(r.dir, s.Name)))
	s.Settings.Config = r.base[s.Name]
	s.Settings.Appendix = "storage {\n" + pasted + "}"
	if s.Settings.TOML {
		s.Settings.Appendix = "[storage]\n" + pasted
	}
	s.Reload()
	if strings.Contains(pasted, "move_from") {
		r.awaitMove("main", "has moved to")
	}
	r.restart(s)
	r.awaitHealthy()
	r.expectServing()
}

// linesBeside returns the entries that a pasted text does not replace, in a form that both syntaxes read.
func (b editedBlock) linesBeside(pasted string) (lines string) {
	add := func(key, value string) {
		if !regexp.MustCompile(`(?m)(^|, )` + key + `[ :]`).MatchString(pasted) {
			lines += key + " = " + value + "\n"
		}
	}
	for _, s := range b.stores {
		location := map[string]string{"file": `, dir = "DIR/new"`, "sqlite": `, file = "DIR/new.db"`}[s.driver]
		add(s.name, fmt.Sprintf("{ driver = %q%s }", s.driver, location))
	}
	add("default", fmt.Sprintf("%q", b.roles[0]))
	return lines
}
