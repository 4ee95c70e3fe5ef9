package node

import (
	"fmt"
	"slices"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/sdk/option"
)

// restarts returns the components that a reload must stop and start again, because their module's settings have changed
// and it has no Prepare to apply them. It refuses the reload if one of them cannot be restarted.
func (n *Node) restarts(old, next *config.Options) (all []*component, _ error) {
	for _, m := range n.config.Modules.list {
		if !settingsDiffer(m, old, next) {
			continue
		}
		staying := n.staying(m.Name, next)
		if slices.ContainsFunc(staying, func(c *component) bool { return c.Prepare != nil }) {
			continue
		}
		for _, c := range staying {
			if c.Start == nil && c.Listen == nil && c.Ready == nil {
				continue // it has had no occasion to keep the old settings
			}
			if obstacle := n.restartObstacle(c, next); obstacle != "" {
				return nil, fmt.Errorf("config reload not supported for modules.%s, because %s: restart the server",
					m.Name, obstacle)
			}
			all = append(all, c)
		}
	}
	return all, nil
}

// staying returns the components of a module that have started, and that the next options enable too.
func (n *Node) staying(moduleName string, next *config.Options) (list []*component) {
	for _, c := range n.components {
		if c.module == moduleName && c.started && c.enabled(next) {
			list = append(list, c)
		}
	}
	return list
}

// restartObstacle says why a component cannot be restarted while the server runs, or returns "".
func (n *Node) restartObstacle(c *component, next *config.Options) string {
	_, usesResources := n.resourceUsers.Load(c.module)
	switch {
	case c.Stop == nil && (usesResources || c.Listen != nil): // a second start would run beside the first
		return "it has neither Prepare nor Stop"
	case c.Stage < module.Services:
		return "it starts before parts of the core"
	}
	for _, m := range n.config.Modules.list {
		follows := slices.Contains(m.Needs, c.module) || slices.Contains(m.After, c.module)
		if follows && len(n.staying(m.Name, next)) > 0 {
			return "module " + m.Name + " depends on it"
		}
	}
	return ""
}

func settingsDiffer(m module.Module, old, next *config.Options) bool {
	if m.Options == nil {
		return false
	}
	checked := new(option.Report) // both have passed checkSettings
	was, is := m.ReadSettings(old, checked), m.ReadSettings(next, checked)
	return slices.ContainsFunc(m.Options.Options(), func(o *option.Option) bool {
		return !option.Same(comparableValue(was, o.Name), comparableValue(is, o.Name))
	})
}
