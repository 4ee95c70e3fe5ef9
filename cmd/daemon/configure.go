package daemon

import (
	"errors"
	"fmt"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/node"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/sdk/option"
)

// errNothingToTest: -t was given without a file.
var errNothingToTest = errors.New("must specify [-c, --config] option to check configuration file syntax")

// test implements -t: it reports the errors in the file, ignoring flags. Options of unimplemented features get a
// warning but no failing exit code, because nats-server accepts the file.
func (p Process) test(command *config.CommandLine, registry *host.Registry) int {
	if command.Config == "" {
		return p.fail(errNothingToTest)
	}
	o, report, err := config.Load(command.Config, p.Environment)
	if err != nil {
		return p.fail(err)
	}
	if !report.Clean() {
		return p.fail(&option.InvalidError{Report: report})
	}
	unchecked, err := Plan(o, registry)
	if err != nil {
		return p.fail(err)
	}
	if _, err := node.ReadOperators(o); err != nil {
		return p.fail(err)
	}
	warn(p.Stderr, unchecked)
	caveat := ""
	for _, f := range node.MissingFeatures(o) {
		fmt.Fprintf(p.Stderr, "%v needs %q, which is not implemented yet\n", f, f.Name)
		caveat = ", but this build would refuse to start with it"
	}
	fmt.Fprintf(p.Stderr, "%s: configuration file %s is valid (%s)%s\n", name, command.Config, o.Digest, caveat)
	return exitOK
}

// configure returns the options to start with, found possible for this program.
func (p Process) configure(command *config.CommandLine, registry *host.Registry) (*config.Options, error) {
	o, warnings, err := p.read(command)
	if err != nil {
		return nil, err
	}
	warn(p.Stderr, warnings)
	return o, node.Resolve(o, registry)
}

// read returns the options that the configuration file says, with the flags over
// it, and what the file is warned about.
func (p Process) read(command *config.CommandLine) (o *config.Options, warnings []string, err error) {
	o = config.Default()
	if command.Config != "" {
		loaded, report, err := config.Load(command.Config, p.Environment)
		if err != nil {
			return nil, nil, err
		}
		if err := report.Err(); err != nil {
			return nil, nil, err
		}
		o, warnings = loaded, report.Lines()
	}
	return o, warnings, command.Overrides.Apply(o)
}
