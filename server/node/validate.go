package node

import (
	"errors"
	"slices"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/core/config/filetext"
	"github.com/trellismq/trellis/internal/base/snippet"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/transforms"
	"github.com/trellismq/trellis/plugins/transforms/transformcheck"
	"github.com/trellismq/trellis/sdk/option"
)

// Resolve checks that a server with these modules and drivers can start with o, and fills in the options that others
// imply.
func (ms Modules) Resolve(o *config.Options, registry *host.Registry) error {
	return filetext.Of(o.Written).Err(ms.resolve(o, registry))
}

func (ms Modules) resolve(o *config.Options, registry *host.Registry) error {
	if err := ms.validate(o, nil); err != nil {
		return err
	}
	if _, err := ms.CheckDrivers(o, registry); err != nil || o.LeafNodes == nil {
		return err
	}
	plan, err := host.Inspect(registry).Plan(o)
	if err != nil {
		return err
	}
	return checkLeafAccounts(o, plan.ResolvesAccounts())
}

// validate refuses unsupported and contradictory options, and fills in implied ones. At a reload, active holds the
// options being replaced; at the start it is nil.
func (ms Modules) validate(o, active *config.Options) error {
	rules := []func(*config.Options) error{
		ms.CheckFeatures,
		func(o *config.Options) error { return ms.checkSettings(o).Err() },
		(*config.Options).Validate,
		validateGateway, validateCluster, resolveOperatorMode, validateLeafs, validateWebSocket,
		configured.CheckProtections,
	}
	for _, rule := range rules {
		if err := rule(o); err != nil {
			return err
		}
	}
	if active != nil {
		if err := ms.checkSettingsChange(active, o); err != nil {
			return err
		}
		o.KeepLoginRequired(active)
	}
	for _, m := range ms.list {
		if m.Validate == nil {
			continue
		}
		if err := m.Validate(o, active); err != nil {
			return err
		}
	}
	return addAnonymousUser(o, active)
}

// CheckDrivers checks the settings of drivers and modules in o without running any external plugin. It returns the
// warnings that "trellis -t" and "trellis config check" print without failing: a line for each thing that it could not
// check, each transform that covers protocol subjects, each setting without effect, and each replaced secret. An error
// in the configuration is an *option.InvalidError.
func (ms Modules) CheckDrivers(o *config.Options, registry *host.Registry) (unchecked []string, err error) {
	return ms.CheckDriversIn(o, host.Inspect(registry))
}

// CheckDriversIn is [Modules.CheckDrivers] with the given source of drivers.
func (ms Modules) CheckDriversIn(o *config.Options, plugins *host.Plugins) (unchecked []string, err error) {
	plan, authErr := plugins.Plan(o)
	resolves := authErr == nil && plan.ResolvesAccounts()
	errs := []error{authErr, configured.CheckProtections(o)}
	var warnings []string
	for _, m := range ms.list {
		if m.CheckDrivers != nil {
			lines, err := m.CheckDrivers(o, plugins)
			warnings = append(warnings, lines...)
			errs = append(errs, err)
		}
	}
	pipeline, transformsErr := transforms.NewPlan(o, plugins)
	if transformsErr == nil {
		for _, skip := range pipeline.Skips(o, "") {
			if !skip.Leaks { // CheckMasks refuses it
				warnings = append(warnings, skip.String())
			}
		}
		transformsErr = pipeline.CheckMasks(o)
	}
	settings := ms.checkSettings(o)
	errs = append(errs, transformsErr, transformcheck.Selection(o, resolves, o.Transforms...), settings.Err())
	files := filetext.Of(o.Written)
	var all option.Report
	for _, err := range errs {
		if invalid, ok := errors.AsType[*option.InvalidError](err); ok {
			all.Errors = append(all.Errors, invalid.Report.Errors...)
			all.Warnings = append(all.Warnings, invalid.Report.Warnings...)
		} else if err != nil {
			return nil, files.Err(err)
		}
	}
	unchecked = slices.Concat(plugins.Unchecked(), protocolWarnings(o),
		transformcheck.Warnings(o), unusedBudgets(o, resolves), ineffectiveSettings(o), warnings)
	for _, warning := range slices.Concat(o.ReplacedSecrets, settings.Warnings) {
		unchecked = append(unchecked, warning.String())
	}
	return files.Lines(unchecked), files.Err(all.Err())
}

// syntaxOf returns the syntax in which to suggest settings.
func syntaxOf(o *config.Options) snippet.Syntax {
	if o.Written == nil {
		return snippet.NATS
	}
	return snippet.For(o.Written.Pos().File)
}
