package deployment

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/conf"
	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/deployments/client"
	"github.com/trellismq/trellis/sdk/option"
)

// Project is a plugin project that has been built.
type Project struct {
	// Module is the file to deploy.
	Module string
	// Configuration is the file of the project's own server, or "" if it has none.
	Configuration string
}

// Builder builds the project in a folder. The compiler's messages go to output.
type Builder func(ctx context.Context, folder string, output io.Writer) (Project, error)

// completeRequest adds the options of the project's configuration. A first deployment gets those that no flag names.
// For an upgrade, the server finds out which have changed.
func (p Project) completeRequest(
	ctx context.Context, c *client.Client, request *api.DeployRequest, notes io.Writer,
) error {
	if p.Configuration == "" {
		return nil
	}
	running, err := runningVersion(ctx, c, request)
	if err != nil {
		return err
	}
	var values []string
	request.Project, err = p.options(request.Name, func(name string) (string, bool) {
		value, found := os.LookupEnv(name)
		values = append(values, value)
		return value, found
	})
	request.Variable = settingsWith(request.Project, values)
	switch {
	case err != nil && running != nil && running.Project == nil: // this transform has never followed the file
		fmt.Fprintf(notes, "note: the running options stay, and are not compared: %v\n", err)
		return nil
	case err != nil:
		return fmt.Errorf("%w\nTo deploy without the project's options, name %s instead of the folder", err, p.Module)
	case running != nil:
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(request.Project)) {
		if _, named := request.Options[name]; named {
			continue
		}
		request.Options[name] = request.Project[name]
		fmt.Fprintf(notes, "From %s: %s\n", p.Configuration, showSetting(request.Project, name))
	}
	return nil
}

// settingsWith returns the options and members that contain one of the values of some variables.
func settingsWith(options api.Options, values []string) (settings []string) {
	for name, text := range options {
		v, err := option.ParseJSON(name, text)
		if err != nil {
			continue // the server reports it
		}
		if hasValue(v, values) {
			settings = append(settings, name)
		}
		for _, member := range v.Fields {
			if hasValue(member.Value, values) {
				settings = append(settings, name+"."+member.Key)
			}
		}
	}
	return settings
}

// hasValue looks for a variable's text in a string, and for its parsed value anywhere.
func hasValue(v *option.Value, values []string) bool {
	isFrom := func(value string) bool {
		parsed, err := conf.ParseValue("variable", value, os.LookupEnv, option.Position{})
		return v.Kind == option.String && value != "" && strings.Contains(v.Text, value) ||
			err == nil && bytes.Equal(option.WriteJSON(parsed).Text, option.WriteJSON(v).Text)
	}
	return slices.ContainsFunc(values, isFrom) ||
		slices.ContainsFunc(v.List, func(item *option.Value) bool { return hasValue(item, values) }) ||
		slices.ContainsFunc(v.Fields, func(f option.Field) bool { return hasValue(f.Value, values) })
}

// runningVersion returns the version that a request upgrades, or nil.
func runningVersion(ctx context.Context, c *client.Client, request *api.DeployRequest) (*api.Version, error) {
	deployment, err := c.History(ctx, api.Request{Name: request.Name, Owner: request.Owner})
	if refusal, refused := errors.AsType[*api.Error](err); refused && refusal.Code == api.NotFound {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return deployment.Current, nil
}

// printOutcome says what an upgrade has done with the settings of the configuration, which are nil if it has sent none.
func (p Project) printOutcome(notes io.Writer, configured api.Options, result *api.Result) {
	switch {
	case configured == nil || result.Previous == nil:
		return
	case result.Project == nil:
		fmt.Fprintf(notes, "note: the server's release takes no edits of %s; change options with flags\n",
			p.Configuration)
		return
	}
	for _, setting := range result.Project.Applied {
		fmt.Fprintf(notes, "From %s: %s\n", p.Configuration, showSetting(configured, setting))
	}
	for _, setting := range result.Project.Differing {
		fmt.Fprintf(notes, "note: %s stays, although %s has %s; change it with a flag\n",
			showSetting(result.Current.Options, setting), p.Configuration, showOther(configured, setting))
	}
}

// showSetting returns a setting such as grants.log with its value, except for the config, which may hold secrets.
func showSetting(options api.Options, setting string) string {
	name, member, isMember := strings.Cut(setting, ".")
	value := options[name]
	if isMember {
		var members api.Options
		_ = json.Unmarshal(value, &members) // it may be absent
		value = members[member]
	}
	v, err := option.ParseJSON(setting, value)
	if err != nil {
		return printable.Line(setting + " (not set)")
	}
	if name == configOption {
		return printable.Line(setting)
	}
	var shown bytes.Buffer
	_ = json.Compact(&shown, option.WriteJSON(v).Text) // it is valid
	return printable.Line(setting + " " + shown.String())
}

func showOther(options api.Options, setting string) string {
	if strings.HasPrefix(setting, configOption) {
		return "another value"
	}
	return showSetting(options, setting)
}

// options returns the options with which the configuration runs the project's module. If several transforms run it,
// name selects one.
func (p Project) options(name string, lookupEnv func(string) (string, bool)) (api.Options, error) {
	o, report, err := config.Load(p.Configuration, lookupEnv)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", p.Configuration, err)
	}
	if err := report.Err(); err != nil {
		return nil, err
	}
	var candidates []*config.Transform
	for _, t := range o.Transforms {
		if !p.isModule(&t.Place) {
			continue
		}
		if t.Name == name {
			return writtenOptions(t), nil
		}
		candidates = append(candidates, t)
	}
	switch len(candidates) {
	case 0:
		return nil, fmt.Errorf("%s has no transform that runs the project's module", p.Configuration)
	case 1:
		return writtenOptions(candidates[0]), nil
	}
	return nil, fmt.Errorf("%s has %d transforms that run the project's module, and none is named %q",
		p.Configuration, len(candidates), name)
}

// isModule reports whether a place in the configuration is the project's module.
func (p Project) isModule(place *config.Place) bool {
	_, location := place.Artefact()
	if !filepath.IsAbs(location) { // the project's server runs in its folder
		location = filepath.Join(filepath.Dir(p.Configuration), location)
	}
	configured, configuredErr := os.Stat(location)
	built, builtErr := os.Stat(p.Module)
	return configuredErr == nil && builtErr == nil && os.SameFile(configured, built)
}

// writtenOptions returns the options of a configured transform as a request has them.
func writtenOptions(t *config.Transform) api.Options {
	options := api.Options{}
	for _, field := range t.Written.Written().Fields {
		name := strings.ToLower(field.Key)
		if !slices.Contains(notOptions, name) {
			options[name] = option.WriteJSON(field.Value).Text
		}
	}
	return options
}
