package configuration

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/core/config/filetext"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/server/node"
)

// checkStartup returns the reasons why a server would not start with options that parse without errors, and the
// warnings that do not keep it from starting. Its later steps need options that have passed the earlier ones.
func checkStartup(
	ctx context.Context, o *config.Options, modules node.Modules, registry *host.Registry,
) (failures []option.Complaint, notes []string) {
	preflight := host.NewPreflight(registry, node.CacheDir())
	failures = append(complaintsOf(o.Validate()), missingModules(o, modules)...)
	notes, err := modules.CheckDriversIn(o, preflight.Plugins)
	failures = append(failures, complaintsOf(err)...)
	for _, note := range configured.CheckNotes(o) {
		notes = append(notes, note.String())
	}
	if len(failures) > 0 {
		return failures, notes
	}
	err = modules.Resolve(o, registry)
	if err == nil {
		_, err = modules.Preview(o)
	}
	if err == nil {
		err = tryDrivers(ctx, o, preflight)
	}
	found := &preflight.Report
	found.Errors = append(found.Errors, complaintsOf(err)...)
	checkOwnFiles(o, found)
	checkListeners(o, found)
	checkSystemAccount(o, found)
	filetext.Of(o.Written).Report(found)
	for _, untried := range found.Warnings {
		notes = append(notes, untried.String())
	}
	return found.Errors, notes
}

func missingModules(o *config.Options, modules node.Modules) (all []option.Complaint) {
	missing, _ := errors.AsType[*node.MissingError](modules.CheckFeatures(o))
	if missing == nil {
		return nil
	}
	for _, f := range missing.Features {
		text := fmt.Sprintf("option %q needs module %q, which this program was built without",
			f.Option, node.ModuleOf(f.Name))
		all = append(all, option.Complaint{Pos: f.Pos, Text: text})
	}
	return all
}

// tryDrivers tries every driver that a start would open. The results are in the report of the preflight.
func tryDrivers(ctx context.Context, o *config.Options, preflight *host.Preflight) error {
	if err := preflight.Authenticators(ctx, o); err != nil {
		return err
	}
	for _, t := range o.Transforms {
		preflight.Transform(ctx, t)
	}
	plan, err := store.NewPlan(o, preflight.Plugins)
	if err != nil {
		return err
	}
	stores := plan.Stores
	if plan.Standby != nil {
		stores = append(stores, *plan.Standby)
	}
	var created []string
	if plan.Dir() != "" {
		created = append(created, plan.Dir())
	}
	for _, s := range stores {
		preflight.Store(ctx, s.Name, s.Pos, s.Settings, created)
		if s.Settings.Table().Lookup("dir") == nil {
			continue
		}
		if dir, isPath := s.Settings.Value("dir").(string); isPath {
			created = append(created, dir)
		}
	}
	return nil
}

// complaintsOf returns the problems in an error, which may be nil.
func complaintsOf(err error) []option.Complaint {
	if err == nil {
		return nil
	}
	if invalid, ok := errors.AsType[*option.InvalidError](err); ok {
		return invalid.Report.Errors
	}
	return []option.Complaint{{Text: strings.TrimSpace(err.Error())}}
}
