package module

import (
	"context"
	"os"
	"strings"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/sdk/option"
)

// ReadSettings returns the module's block of the options, with defaults, and adds its problems to report. The result is
// nil without Module.Options.
func (m Module) ReadSettings(o *config.Options, report *option.Report) *option.Settings {
	if m.Options == nil {
		return nil
	}
	block := option.Field{Key: m.Name}
	if o.Modules != nil {
		for _, field := range o.Modules.Fields {
			isVariable := field.Referenced && field.Value.Kind != option.Map
			if !isVariable && strings.EqualFold(field.Key, m.Name) {
				block = field // the last one counts, as everywhere in a configuration
			}
		}
	}
	return m.Options.Read(option.NewNode(block.Key, block.Pos, block.Value, report))
}

// Load reads a configuration file for a [Command], and returns its options and the module's settings. It fails for
// errors in the file and in the module's block, with their positions.
func (m Module) Load(file string) (*config.Options, *option.Settings, error) {
	o, report, err := config.Load(file, os.LookupEnv)
	if err != nil {
		return nil, nil, err
	}
	if err := report.Err(); err != nil {
		return nil, nil, err
	}
	settings := m.ReadSettings(o, report)
	if m.Check != nil && report.Err() == nil {
		m.Check(o, settings, report)
	}
	o.Files.AdminSocket, _ = configured.AdminSocket(context.Background(), file) // not every command needs one
	return o, settings, report.Err()
}
