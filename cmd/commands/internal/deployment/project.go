package deployment

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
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
	transform, err := p.transform(request.Name)
	if err == nil {
		request.Project = writtenOptions(transform, func(v *option.Value) *option.Value { return v })
		request.Unexpanded, err = p.unexpandedOptions(transform)
	}
	switch {
	case err != nil && running != nil && running.Project == nil: // this transform has never followed the file
		request.Project = nil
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

// unexpandedOptions returns the options of a transform with the name of each environment variable as its value.
func (p Project) unexpandedOptions(t *config.Transform) (api.Options, error) {
	tree, err := config.Parse(p.Configuration, func(name string) (string, bool) {
		_, isSet := os.LookupEnv(name)
		return "variable_" + hex.EncodeToString([]byte(name)), isSet
	})
	if err != nil {
		return nil, err
	}
	return writtenOptions(t, func(v *option.Value) *option.Value {
		return cmp.Or(fieldAt(tree, v.Pos), v) // the whole transform may be the value of a variable
	}), nil
}

// fieldAt returns the value of the field whose key has a position, or nil.
func fieldAt(tree *option.Value, pos option.Position) (found *option.Value) {
	for _, item := range tree.List {
		found = cmp.Or(found, fieldAt(item, pos))
	}
	for _, field := range tree.Fields {
		if field.Value.Pos == pos {
			return field.Value
		}
		found = cmp.Or(found, fieldAt(field.Value, pos))
	}
	return found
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

// transform returns the configured transform that runs the project's module. If there are several, name selects one.
func (p Project) transform(name string) (*config.Transform, error) {
	o, report, err := config.Load(p.Configuration, os.LookupEnv)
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
			return t, nil
		}
		candidates = append(candidates, t)
	}
	switch len(candidates) {
	case 0:
		return nil, fmt.Errorf("%s has no transform that runs the project's module", p.Configuration)
	case 1:
		return candidates[0], nil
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

// writtenOptions returns the options of a configured transform as a request has them. substitute may replace a value.
func writtenOptions(t *config.Transform, substitute func(*option.Value) *option.Value) api.Options {
	options := api.Options{}
	for _, field := range t.Written.Written().Fields {
		name := strings.ToLower(field.Key)
		if !slices.Contains(notOptions, name) {
			options[name] = option.WriteJSON(substitute(field.Value)).Text
		}
	}
	return options
}
