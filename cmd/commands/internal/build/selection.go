package build

import (
	"fmt"
	"slices"
	"strings"

	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/server/standard"
)

// selection is what a program has besides the core. The zero value is empty.
type selection struct {
	chosen  []string // names of parts
	outside []outside
}

// add chooses a built-in part, and those that it needs or implies.
func (s *selection) add(name string) {
	if slices.Contains(s.chosen, name) {
		return
	}
	s.chosen = append(s.chosen, name)
	p, _ := partNamed(name)
	for _, other := range slices.Concat(p.implies, needsOf(name)) {
		s.add(other)
	}
}

// needsOf returns the Needs of a built-in module, and nothing for other names.
func needsOf(name string) []string {
	for _, m := range standard.Modules().All() {
		if m.Name == name {
			return m.Needs
		}
	}
	return nil
}

// addCore chooses the parts of cmd/trellis-core.
func (s *selection) addCore() {
	for _, p := range parts {
		if p.core {
			s.add(p.name)
		}
	}
}

// addArgument chooses what a value of --with names.
func (s *selection) addArgument(argument string) error {
	for _, p := range parts {
		if argument == p.name || p.kind == moduleKind && argument == p.importPath() {
			s.add(p.name)
			return nil
		}
	}
	if !strings.ContainsAny(argument, `./\@=`) {
		return usage.Errorf("--with %q: there is no such name, and it is no import path. The names are:\n%s",
			argument, strings.TrimRight(describe(parts), "\n"))
	}
	o, err := parseOutside(argument)
	if err != nil {
		return usage.Errorf("--with %q: %v", argument, err)
	}
	switch i := slices.IndexFunc(s.outside, func(other outside) bool { return other.path == o.path }); {
	case i < 0:
		s.outside = append(s.outside, o)
	case s.outside[i] != o:
		return usage.Errorf("--with names %s twice, with different versions or folders", o.path)
	}
	return nil
}

// parts returns the chosen parts in the order of the table.
func (s *selection) parts() []part {
	return slices.DeleteFunc(slices.Clone(parts), func(p part) bool { return !slices.Contains(s.chosen, p.name) })
}

// String returns indented lines that list the selection.
func (s *selection) String() string {
	var text strings.Builder
	text.WriteString(describe(s.parts()))
	for _, o := range s.outside {
		fmt.Fprintf(&text, "   %-22s %v\n", "outside module:", o)
	}
	if text.String() == "" {
		return "   no modules, drivers or runtimes\n"
	}
	return text.String()
}
