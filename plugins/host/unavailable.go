package host

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/sdk/option"
)

// entry identifies a plugin in a configuration. Authenticators that could not be loaded may share a name.
type entry struct {
	name string
	pos  option.Position
}

// reportLoadError adds to a report why a plugin could not be loaded, and remembers the complaint if that is an outage.
func (p *Plugins) reportLoadError(report *option.Report, pos option.Position, name string, err error) {
	report.Errorf(pos, "%s: %v", name, err)
	if outage.Is(err) {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.outages[entry{name, pos}] = report.Errors[len(report.Errors)-1]
	}
}

// Classify returns err, unless it is an *option.InvalidError that only complains of plugins that have not answered.
// Then the result has the same text and another type, because the configuration may well be right. Internal use: only
// the server needs it.
func (p *Plugins) Classify(err error) error {
	invalid, isInvalid := errors.AsType[*option.InvalidError](err)
	if !isInvalid {
		return err
	}
	p.mu.Lock()
	outages := slices.Collect(maps.Values(p.outages))
	p.mu.Unlock()
	for _, complaint := range invalid.Report.Errors {
		if !slices.Contains(outages, complaint) {
			return err
		}
	}
	return errors.New(strings.ReplaceAll(strings.TrimSpace(err.Error()), "\n", "; "))
}
