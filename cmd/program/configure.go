package program

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/trellismq/trellis/cmd/daemon/logging"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/core/config/filetext"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/server/node"
)

// errNothingToTest means that -t was given without a file.
var errNothingToTest = errors.New("must specify [-c, --config] option to check configuration file syntax")

// test implements -t: it reports the errors in the file, ignoring flags.
func (p Process) test(command *config.CommandLine, modules node.Modules, registry *host.Registry) int {
	if command.Config == "" {
		return p.fail(errNothingToTest)
	}
	o, report, err := p.load(command)
	if err != nil {
		return p.fail(err)
	}
	if !report.Clean() {
		return p.fail(&option.InvalidError{Report: report})
	}
	if err := modules.CheckFeatures(o); err != nil {
		return p.fail(err)
	}
	unchecked, err := modules.CheckDrivers(o, registry)
	if err != nil {
		return p.fail(err)
	}
	files := filetext.Of(o.Written)
	if _, err := node.ReadOperators(o); err != nil {
		return p.fail(files.Err(err))
	}
	warn(p.Stderr, unchecked)
	preview, err := modules.Preview(o)
	for _, line := range preview {
		fmt.Fprintf(p.Stderr, "%s: at the next start: %s\n", name, line)
	}
	if err != nil {
		return p.fail(fmt.Errorf("configuration file %s is valid, but a start would fail: %w",
			command.Config, files.Err(err)))
	}
	fmt.Fprintf(p.Stderr, "%s: configuration file %s is valid (%s)\n", name, command.Config, o.Digest)
	return exitOK
}

// testReload implements --test_reload: it reports whether a server with this command line could reload the other file.
func (p Process) testReload(
	ctx context.Context, command *config.CommandLine, modules node.Modules, registry *host.Registry,
) int {
	switch {
	case !command.Test:
		return p.fail(errors.New("--test_reload can only be used together with -t"))
	case command.Config == "":
		return p.fail(errNothingToTest)
	}
	o, warnings, err := p.read(command)
	if err == nil && len(warnings) > 0 {
		err = errors.New(strings.Join(warnings, "\n"))
	}
	if err == nil {
		err = modules.Resolve(o, registry)
	}
	if err != nil {
		return p.fail(err)
	}
	log, err := logging.Open(&config.Default().Logging, logging.Process{Name: name, Stderr: io.Discard})
	if err != nil {
		return p.fail(err)
	}
	defer log.Close()
	other := *command
	other.Config = command.TestReload
	unchecked, err := node.CheckReload(ctx, node.Config{
		Modules: modules, Registry: registry, Options: o, Log: log,
		Load: func() (next *config.Options, err error) {
			next, warnings, err = p.read(&other)
			return next, err
		},
	})
	warn(p.Stderr, append(warnings, unchecked...))
	if _, valid := errors.AsType[*node.RestartError](err); valid {
		p.fail(err)
		return exitNeedsRestart
	}
	if err != nil {
		return p.fail(err)
	}
	fmt.Fprintf(p.Stderr, "%s: configuration file %s is valid (%s)\n", name, command.Config, o.Digest)
	fmt.Fprintf(p.Stderr, "%s: configuration file %s can be reloaded\n", name, command.TestReload)
	return exitOK
}

// configure returns the startup options, validated for this program's modules and drivers.
func (p Process) configure(
	command *config.CommandLine, modules node.Modules, registry *host.Registry,
) (*config.Options, error) {
	o, warnings, err := p.read(command)
	if err != nil {
		return nil, err
	}
	warn(p.Stderr, warnings)
	return o, modules.Resolve(o, registry)
}

// read returns the options of the configuration file with the flags applied, and the file's warnings.
func (p Process) read(command *config.CommandLine) (o *config.Options, warnings []string, err error) {
	o, report, err := p.load(command)
	if err != nil {
		return nil, nil, err
	}
	if err := report.Err(); err != nil {
		return nil, nil, err
	}
	warnings = report.Lines()
	if err := command.Overrides.Apply(o); err != nil {
		return o, warnings, err
	}
	if command.Config != "" && command.Config == p.variable(configVariable) && standsAlone(o) {
		o.Cluster = nil
	}
	return o, warnings, nil
}

// standsAlone reports whether flags ask for a single server although the default file has a cluster block. JetStream
// cannot run in an unnamed cluster, and a route port with the published password would bypass client authentication.
func standsAlone(o *config.Options) bool {
	c, clients := o.Cluster, o.Authorization
	if c == nil || c.Name != "" || len(c.Routes) > 0 {
		return false
	}
	published := c.Authorization != nil && c.Authorization.Password == configured.PublishedRoutePassword
	restricted := clients != nil && (clients.User != "" || clients.Token != "") || o.Client.TLS != nil
	return o.JetStream != nil && o.JetStream.Enabled || published && restricted
}
