package plugin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/deployment"
	"github.com/trellismq/trellis/cmd/commands/internal/progress"
	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/wasm"
)

func buildCommand(drivers daemon.Drivers) *cli.Command {
	return &cli.Command{
		Name:      "build",
		Usage:     "build a plugin and write its manifest",
		ArgsUsage: "[FOLDER]",
		Description: `FOLDER is a project with a plugin.json, as created by "trellis plugin new". The default is ` +
			`the current folder.

   trellis plugin build geo`,
		Flags: []cli.Flag{&cli.BoolFlag{
			Name:  "renew-kit",
			Usage: "first replace the project's copy of the SDK with this release's, and keep the old one",
		}},
		Action: func(ctx context.Context, cmd *cli.Command) error {
			p, err := chosenProject(cmd)
			if err != nil {
				return err
			}
			if cmd.Bool("renew-kit") {
				err = p.renewKit(ctx, cmd.Root().ErrWriter)
			}
			if err != nil {
				return err
			}
			return p.build(ctx, drivers, cmd.Root().Writer, cmd.Root().ErrWriter)
		},
	}
}

// chosenProject opens the project in the named folder, or else in the current one.
func chosenProject(cmd *cli.Command) (*project, error) {
	switch cmd.Args().Len() {
	case 0:
		return openProject(".")
	case 1:
		return openProject(cmd.Args().First())
	}
	return nil, usage.Errorf("one project at a time")
}

// build builds the artefact and writes its manifest. If that fails, the previous ones stay.
func (p *project) build(ctx context.Context, drivers daemon.Drivers, out, errOut io.Writer) error {
	if err := p.noteOldKit(errOut); err != nil { // first, since an old kit may be why the build fails
		return err
	}
	if len(p.Build) == 0 { // the artefact is the source
		return p.buildInPlace(ctx, drivers, out, errOut)
	}
	previous, err := saveFiles(p.artefact(), artefact.ManifestFile(p.artefact()))
	if err != nil {
		return err
	}
	if err := p.buildInPlace(ctx, drivers, out, errOut); err != nil {
		return errors.Join(err, previous.restore())
	}
	return nil
}

func (p *project) buildInPlace(ctx context.Context, drivers daemon.Drivers, out, errors io.Writer) error {
	if err := p.compile(ctx, errors); err != nil {
		return err
	}
	log, stop := progress.Start(errors, "loading "+p.artefact()+" for its manifest")
	defer stop()
	h, err := openPluginFile(drivers, p.artefact(), nil, slog.New(slog.NewTextHandler(log, nil)))
	if err != nil {
		return err
	}
	if err := h.describe(ctx); err != nil {
		return err
	}
	sum, err := h.Digest()
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "built %s\n%v\n", p.artefact(), sum)
	return nil
}

// compile runs the project's build command, if it has one.
func (p *project) compile(ctx context.Context, output io.Writer) error {
	if len(p.Build) == 0 {
		return nil
	}
	doing := fmt.Sprintf("building %s with %s, which can take minutes the first time", p.artefact(), p.Build[0])
	output, stop := progress.Start(output, doing)
	defer stop()
	if err := p.refreshVendor(ctx, output); err != nil {
		return err
	}
	if err := p.command(ctx, output, p.buildArguments(ctx)...).Run(); err != nil {
		return fmt.Errorf("%s: %w", p.Build[0], err)
	}
	return nil
}

// builtProject builds the chosen project, so that a test never judges an artefact that is older than its source.
func builtProject(ctx context.Context, cmd *cli.Command, drivers daemon.Drivers) (*project, error) {
	p, err := chosenProject(cmd)
	if err != nil || len(p.Build) == 0 {
		return p, err
	}
	if err := p.build(ctx, drivers, io.Discard, cmd.Root().ErrWriter); err != nil {
		return nil, fmt.Errorf("the build has failed, so nothing was tested: %w\n"+
			"--plugin FILE --cases FILE tests a file without building it", err)
	}
	return p, nil
}

// buildToDeploy builds the project in a folder, which must make a module or a script.
func buildToDeploy(
	ctx context.Context, drivers daemon.Drivers, folder string, output io.Writer,
) (deployment.Project, error) {
	p, err := openProject(folder)
	if err != nil {
		return deployment.Project{}, err
	}
	if runtimeOf(p.artefact()) == processRuntime {
		return deployment.Project{}, usage.Errorf(
			"%s builds a process; only WASM modules and scripts can be deployed", folder)
	}
	built := deployment.Project{Module: p.artefact(), Configuration: p.configuration()}
	if len(p.Build) == 0 { // a script is bundled from its source
		return built, nil
	}
	if err := p.build(ctx, drivers, io.Discard, output); err != nil {
		return deployment.Project{}, fmt.Errorf("the build has failed, so nothing was deployed: %w", err)
	}
	return built, nil
}

// describe writes the manifest into a WASM module that has none, or beside a program.
func (h *pluginFile) describe(ctx context.Context) error {
	if h.runtime.Name() == processRuntime {
		return h.describeProgram(ctx)
	}
	_, err := h.runtime.Inspect(h.Artefact)
	if err == nil && h.runtime.Name() == wasmRuntime {
		return h.checkModule(ctx)
	}
	if !errors.Is(err, artefact.ErrNoManifest) {
		return err
	}
	m, err := h.manifest(ctx)
	if err != nil {
		return err
	}
	module, _, err := h.Read()
	if err != nil {
		return err
	}
	module, err = wasm.WithManifest(module, m)
	if err != nil {
		return err
	}
	return os.WriteFile(h.Location, module, 0o644)
}

// checkModule refuses a WASM module that no server would load, whatever grants and limits it gets.
func (h *pluginFile) checkModule(ctx context.Context) (err error) {
	unlimited := *h.Artefact
	unlimited.Settings, err = runtimeSettings(h.runtime, []byte(`{"limits": {"memory": 4294967296}}`))
	if err == nil {
		_, err = wasm.Runtime{}.Describe(ctx, &unlimited)
	}
	return err
}

// describeProgram writes the manifest beside a program. It replaces an existing one, which may be from an earlier
// build.
func (h *pluginFile) describeProgram(ctx context.Context) error {
	path := artefact.ManifestFile(h.Location)
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	p, err := h.load(ctx)
	if err != nil {
		return err
	}
	text, err := json.MarshalIndent(p.Manifest, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(path, append(text, '\n'), 0o644)
}
