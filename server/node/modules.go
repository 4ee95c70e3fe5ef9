package node

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/buildinfo"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/module"
)

// Modules are the modules of a program, in the order in which they start. The zero value has none.
type Modules struct{ list []module.Module }

var moduleName = regexp.MustCompile(`^[a-z][a-z0-9_]*$`)

// NewModules checks a program's list of modules, and moves each behind those that it names in Needs and After.
func NewModules(list ...module.Module) (Modules, error) {
	byName := make(map[string]module.Module)
	for _, m := range list {
		if !moduleName.MatchString(m.Name) {
			return Modules{}, fmt.Errorf("invalid module name %q: use a to z, digits and underscores", m.Name)
		}
		if _, twice := byName[m.Name]; twice {
			return Modules{}, fmt.Errorf("two modules are named %q", m.Name)
		}
		byName[m.Name] = m
	}
	var ordered Modules
	for _, m := range list {
		if err := ordered.add(m, byName, nil); err != nil {
			return Modules{}, err
		}
	}
	return ordered, ordered.checkCommands()
}

// add appends a module after its predecessors. waiting names the modules that wait for it.
func (ms *Modules) add(m module.Module, byName map[string]module.Module, waiting []string) error {
	if ms.Has(m.Name) {
		return nil
	}
	chain := append(slices.Clip(waiting), m.Name)
	if slices.Contains(waiting, m.Name) {
		return fmt.Errorf("modules must start after each other in a circle: %s", strings.Join(chain, ", "))
	}
	for _, name := range slices.Concat(m.Needs, m.After) {
		before, listed := byName[name]
		switch {
		case listed:
			if err := ms.add(before, byName, chain); err != nil {
				return err
			}
		case slices.Contains(m.Needs, name):
			return fmt.Errorf("module %q needs module %q, which this program was built without", m.Name, name)
		}
	}
	ms.list = append(ms.list, m)
	return nil
}

func (ms Modules) checkCommands() error {
	owners := make(map[string]string)
	for _, m := range ms.list {
		for _, c := range m.Commands {
			switch other, taken := owners[c.Name]; {
			case c.Name == "" || strings.HasPrefix(c.Name, "-") || c.Run == nil:
				return fmt.Errorf("module %q has an invalid command %q: it needs a name and Run", m.Name, c.Name)
			case taken:
				return fmt.Errorf("modules %q and %q both have the command %q", other, m.Name, c.Name)
			}
			owners[c.Name] = m.Name
		}
	}
	return nil
}

// All returns the modules in order. The slice must not be changed.
func (ms Modules) All() []module.Module { return ms.list }

// Has reports whether the program has the named module.
func (ms Modules) Has(name string) bool { return slices.Contains(ms.Names(), name) }

// Names returns the names in order.
func (ms Modules) Names() (names []string) {
	for _, m := range ms.list {
		names = append(names, m.Name)
	}
	return names
}

// String lists the names in alphabetical order.
func (ms Modules) String() string {
	return cmp.Or(strings.Join(slices.Sorted(slices.Values(ms.Names())), ", "), "none")
}

// VersionLine returns the line that the command version adds for a custom build. It is empty for the built-in modules
// and their drivers, because scripts expect one line from that program.
func (ms Modules) VersionLine() string {
	builtIn := len(Modules{}.Missing())
	for _, name := range []string{"declare", "httpapi", "webhooks"} { // the core treats them like outside ones
		if ms.Has(name) {
			builtIn++
		}
	}
	if len(ms.Missing()) == 0 && ms.Has("drivers") && len(ms.list) == builtIn+1 {
		return ""
	}
	return fmt.Sprintf("modules: %v\n", ms)
}

// Commands returns the commands of all modules.
func (ms Modules) Commands() (commands []module.Command) {
	for _, m := range ms.list {
		commands = append(commands, m.Commands...)
	}
	return commands
}

// Drivers returns the drivers of all modules.
func (ms Modules) Drivers() host.Drivers {
	all := host.Drivers{OmittedStorage: make(map[string]string)}
	for _, m := range ms.list {
		all.Auth = append(all.Auth, m.Drivers.Auth...)
		all.Storage = append(all.Storage, m.Drivers.Storage...)
		all.Transform = append(all.Transform, m.Drivers.Transform...)
		all.Runtimes = append(all.Runtimes, m.Drivers.Runtimes...)
		maps.Copy(all.OmittedStorage, m.Drivers.OmittedStorage)
	}
	return all
}

// Preview says in lines what a start would do with stored data. An error is why it would fail.
func (ms Modules) Preview(o *config.Options) (all []string, _ error) {
	for _, m := range ms.list {
		if m.Preview == nil {
			continue
		}
		lines, err := m.Preview(o)
		all = append(all, lines...)
		var missing *buildinfo.MissingModuleError
		if errors.As(err, &missing) && !ms.Lacks(missing.Module) {
			continue // that module says what it would do
		}
		if err != nil {
			return all, err
		}
	}
	return all, nil
}
