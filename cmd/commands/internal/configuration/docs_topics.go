package configuration

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/option/suggest"
)

// topic is a driver or a module, with its settings.
type topic struct {
	name    string
	heading string
	options []optionPath
}

// manual has everything that "config docs" can explain.
type manual struct {
	options []optionPath
	topics  []topic
}

func newManual(drivers daemon.Drivers, modules []module.Module) *manual {
	m := &manual{options: allOptions(drivers)}
	for _, driver := range drivers.Storage { // allOptions has their settings
		d := driver.Describe()
		block := optionPath{path: "storage.NAME.", fixed: true}
		m.topics = append(m.topics, topic{d.Name, "storage driver " + d.Name, flatten(block, d.Options, nil)})
	}
	for _, driver := range drivers.Auth {
		d := driver.Describe()
		m.add("auth driver", d.Name, "auth.config.", d.Options)
	}
	for _, driver := range drivers.Transform {
		d := driver.Describe()
		m.add("transform driver", d.Name, "transforms.config.", d.Options)
	}
	for _, added := range modules {
		if added.Options != nil {
			m.add("module", added.Name, "modules."+added.Name+".", added.Options)
		}
	}
	return m
}

func (m *manual) add(kind, name, block string, table *option.Table) {
	t := topic{name: name, heading: kind + " " + name}
	if table != nil {
		t.options = flatten(optionPath{path: block, of: t.heading}, table, nil)
	}
	m.topics = append(m.topics, t)
	m.options = append(m.options, t.options...)
}

// explain prints the documentation of the options, drivers and modules with a name.
func (m *manual) explain(out io.Writer, name string) error {
	var paragraphs []string
	describe := func(options []optionPath) {
		for _, p := range options {
			var text strings.Builder
			p.explain(&text)
			paragraphs = append(paragraphs, text.String())
		}
	}
	describe(named(m.options, name))
	for _, t := range m.topics {
		switch {
		case !strings.EqualFold(t.name, strings.TrimPrefix(name, "modules.")):
		case len(t.options) == 0:
			paragraphs = append(paragraphs, fmt.Sprintf("The %s has no settings.\n", t.heading))
		default:
			paragraphs = append(paragraphs, fmt.Sprintf("Settings of the %s:\n", t.heading))
			describe(t.options)
		}
	}
	if len(paragraphs) == 0 {
		return fmt.Errorf("there is no option %q%s", name, m.hint(name))
	}
	_, err := io.WriteString(out, strings.Join(paragraphs, "\n"))
	return err
}

// names returns the paths of the options and the names of the topics, sorted.
func (m *manual) names() (names []string) {
	for _, p := range m.options {
		names = append(names, p.path)
	}
	for _, t := range m.topics {
		names = append(names, t.name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func (m *manual) hint(unknown string) string {
	names := m.names()
	for _, p := range m.options { // the enclosing blocks may be left out
		names = append(names, p.option.Names()...)
	}
	return suggest.Hint(unknown, names...)
}
