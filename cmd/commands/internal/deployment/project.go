package deployment

import (
	"context"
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

// completeRequest gives a first deployment the options of the project's configuration that no flag names. An upgrade
// takes none, because that file is for development, and must not undo the options of a running transform.
func (p Project) completeRequest(
	ctx context.Context, c *client.Client, request *api.DeployRequest, notes io.Writer,
) error {
	if p.Configuration == "" {
		return nil
	}
	deployed, err := isDeployed(ctx, c, request)
	if err != nil {
		return err
	}
	if deployed {
		fmt.Fprintf(notes, "note: an upgrade takes no options from %s; change them with flags\n", p.Configuration)
		return nil
	}
	configured, err := p.options(request.Name)
	if err != nil {
		return fmt.Errorf("%w\nTo deploy without the project's options, name %s instead of the folder", err, p.Module)
	}
	for _, name := range slices.Sorted(maps.Keys(configured)) {
		if _, named := request.Options[name]; named {
			continue
		}
		request.Options[name] = configured[name]
		shown := name
		if name != configOption { // the settings may hold secrets
			shown += " " + strings.Join(strings.Fields(string(configured[name])), " ")
		}
		fmt.Fprintf(notes, "From %s: %s\n", p.Configuration, printable.Line(shown))
	}
	return nil
}

// isDeployed reports whether a request upgrades a running transform.
func isDeployed(ctx context.Context, c *client.Client, request *api.DeployRequest) (bool, error) {
	deployment, err := c.History(ctx, api.Request{Name: request.Name, Owner: request.Owner})
	if refusal, refused := errors.AsType[*api.Error](err); refused && refusal.Code == api.NotFound {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return deployment.Current != nil, nil
}

// options returns the options with which the configuration runs the project's module. If several transforms run it,
// name selects one.
func (p Project) options(name string) (api.Options, error) {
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
