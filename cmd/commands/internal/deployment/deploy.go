package deployment

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/host"
)

func deployCommand(drivers host.Drivers, build Builder) *cli.Command {
	options := newTransformOptions(drivers)
	own := []cli.Flag{
		&cli.StringFlag{Name: "driver", Usage: "`NAME` of a compiled-in driver to deploy instead of a module"},
		&cli.StringFlag{Name: "sha256", OnlyOnce: true, Usage: "`DIGEST` that the module must have"},
		&cli.StringSliceFlag{Name: "signature", TakesFile: true,
			Usage: "`FILE` from cosign sign-blob; default: MODULE" + strings.Join(signatureSuffixes, ", ")},
		&cli.DurationFlag{Name: "shadow", HideDefault: true,
			Usage: "first run the new version beside the old one for this `DURATION`, and discard its output"},
		&cli.BoolFlag{Name: "dry-run", Usage: "check the version, and shadow it with --shadow, but deploy nothing"},
		&cli.StringFlag{Name: "max-failures", Value: "0%",
			Usage: "`PERCENTAGE` of the shadowed messages on which the new version may fail"},
	}
	return &cli.Command{
		Name:      "deploy",
		Usage:     "deploy a transform to all servers of a cluster",
		ArgsUsage: "NAME [MODULE]",
		Description: `MODULE is a WASM file, a JavaScript or TypeScript file, an oci:// reference,
or the folder of a project, which is built first.
The command returns when all online servers run it; if one cannot load it, none does.
A first deployment needs --on and --subjects. That of a project takes the options which no flag names from the
project's configuration. An upgrade keeps the options that it does not name, and without MODULE also the module.
That of a project applies the settings which have changed in its configuration since its last deployment.
Deploying what already runs changes nothing. Flags for lists take commas, or can be repeated.

   trellis plugin deploy --on publish --subjects 'orders.>' --config '{"members":["card"]}' redact redact.wasm
   trellis plugin deploy --shadow 30s redact oci://registry.example.com/redact:1.4
   trellis plugin deploy --grants clock,log --limits memory=16MB redact`,
		Flags: serverFlags(slices.Concat(own, options.flags(), registryFlags())...),
		Action: printing(func(ctx context.Context, cmd *cli.Command) (outcome, error) {
			return runDeploy(ctx, cmd, options, build)
		}),
	}
}

func runDeploy(ctx context.Context, cmd *cli.Command, options transformOptions, build Builder) (outcome, error) {
	if err := checkDeployUsage(cmd); err != nil {
		return nil, err
	}
	request := api.DeployRequest{Name: cmd.Args().First(), Owner: cmd.String("owner"), Shadow: cmd.Duration("shadow")}
	var err error
	request.MaxFailures, err = parseShare(cmd.String("max-failures"))
	if err != nil {
		return nil, err
	}
	request.Options, err = options.read(cmd)
	if err != nil {
		return nil, err
	}
	location := cmd.Args().Get(1)
	var project Project
	if isFolder(location) {
		project, err = build(ctx, location, cmd.Root().ErrWriter)
		if err != nil {
			return nil, err
		}
		location = project.Module
	}
	var content []byte
	if cmd.Args().Len() == 2 {
		m, err := loadModule(ctx, cmd, location)
		if err != nil {
			return nil, err
		}
		request.Kind = m.kind
		request.Source = m.source
		request.Signatures = m.signatures
		content = m.content
	} else if cmd.IsSet("driver") {
		request.Kind = api.Driver
		request.Driver = cmd.String("driver")
	}

	c, conn, err := dial(ctx, cmd)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	if err := project.completeRequest(ctx, c, &request, cmd.Root().ErrWriter); err != nil {
		return nil, err
	}
	if err := inlineFiles(ctx, c, &request); err != nil {
		return nil, err
	}
	send := c.Deploy
	if cmd.Bool("dry-run") {
		send = c.DryRun
	}
	result, err := deploySigned(ctx, send, request, content)
	if err == nil {
		project.printOutcome(cmd.Root().ErrWriter, request.Project, result)
	}
	return newChange(api.Deploy, result, err)
}

// checkDeployUsage refuses arguments and flags that do not go together.
func checkDeployUsage(cmd *cli.Command) error {
	hasModule := cmd.Args().Len() == 2
	switch {
	case cmd.Args().Len() > 2:
		return usage.Errorf("unexpected argument %q; quote patterns such as 'orders.*'", cmd.Args().Get(2))
	case !cmd.Args().Present(), !hasModule && strings.ContainsAny(cmd.Args().First(), "./"):
		return usage.Errorf("a name is required, before the module")
	case hasModule && cmd.IsSet("driver"):
		return usage.Errorf("give either a module or --driver")
	case !hasModule && (cmd.IsSet("sha256") || cmd.IsSet("signature")):
		return usage.Errorf("--sha256 and --signature need a module")
	case cmd.IsSet("shadow") && cmd.Duration("shadow") <= 0:
		return usage.Errorf("--shadow must be positive")
	case cmd.IsSet("max-failures") && !cmd.IsSet("shadow"):
		return usage.Errorf("--max-failures needs --shadow")
	}
	return nil
}

// parseShare converts a percentage or a fraction to a share from 0 to 1. A bare 1 is refused: it may mean one message.
func parseShare(text string) (float64, error) {
	number, percent := strings.CutSuffix(text, "%")
	share, err := strconv.ParseFloat(number, 64)
	switch {
	case err == nil && percent && share >= 0 && share <= 100:
		return share / 100, nil
	case err == nil && !percent && share >= 0 && share < 1:
		return share, nil
	}
	return 0, usage.Errorf("--max-failures: %q is not a percentage from 0%% to 100%%", text)
}
