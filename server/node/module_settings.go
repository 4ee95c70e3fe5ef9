package node

import (
	"fmt"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/option/suggest"
)

// moduleBlocks returns the entries of the block modules, without variables.
func moduleBlocks(o *config.Options) []option.Field {
	if o.Modules == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(o.Modules.Fields), func(f option.Field) bool {
		return f.Referenced && f.Value.Kind != option.Map
	})
}

// checkSettings reports the problems in the block modules.
func (ms Modules) checkSettings(o *config.Options) *option.Report {
	report := new(option.Report)
	var names []string
	for _, m := range ms.list {
		names = append(names, m.Name)
	}
	for _, field := range moduleBlocks(o) {
		i := slices.IndexFunc(ms.list, func(m module.Module) bool { return strings.EqualFold(m.Name, field.Key) })
		switch {
		case i < 0:
			report.Errorf(field.Pos, "this program was built without module %q; it has: %v%s",
				field.Key, ms, suggest.Hint(field.Key, names...))
		case ms.list[i].Options == nil:
			report.Errorf(field.Pos, "module %q has no options in the block modules", field.Key)
		}
	}
	for _, m := range ms.list {
		errorsBefore := len(report.Errors)
		settings := m.ReadSettings(o, report)
		if m.Check != nil && len(report.Errors) == errorsBefore {
			m.Check(o, settings, report)
		}
	}
	return report
}

// checkSettingsChange refuses a reload that changes an option which its module has marked as Refused.
func (ms Modules) checkSettingsChange(old, next *config.Options) error {
	for _, m := range ms.list {
		if m.Options == nil {
			continue
		}
		checked := new(option.Report) // both have passed checkSettings
		if name := refusedChange(m.ReadSettings(old, checked), m.ReadSettings(next, checked)); name != "" {
			return fmt.Errorf("config reload not supported for modules.%s.%s: restart the server", m.Name, name)
		}
	}
	return nil
}

// refusedChange returns the path of the first option that differs although it must not, or "".
func refusedChange(old, next *option.Settings) string {
	for _, o := range old.Table().Options() {
		was, _ := old.Value(o.Name).(*option.Settings)
		is, _ := next.Value(o.Name).(*option.Settings)
		switch {
		case o.Reload.Refused != "" && !option.Same(comparableValue(old, o.Name), comparableValue(next, o.Name)),
			o.Reload.Presence != "" && old.Has(o.Name) != next.Has(o.Name):
			return o.Name
		case was != nil && is != nil:
			if name := refusedChange(was, is); name != "" {
				return o.Name + "." + name
			}
		}
	}
	return ""
}

// comparableValue returns an option's value for option.Same, which ignores the settings of blocks.
func comparableValue(s *option.Settings, name string) any {
	switch value := s.Value(name).(type) {
	case *option.Settings:
		if value == nil {
			return nil
		}
		return value.Written()
	case []*option.Settings:
		var written []*option.Value
		for _, block := range value {
			written = append(written, block.Written())
		}
		return written
	default:
		return value
	}
}
