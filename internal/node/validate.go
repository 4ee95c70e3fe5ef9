package node

import (
	"errors"
	"slices"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/transformcheck"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/store"
	"github.com/trellismq/trellis/plugins/transforms"
	"github.com/trellismq/trellis/sdk/option"
)

// Resolve checks that a server with these drivers can start with o, and fills in the options that others imply.
func Resolve(o *config.Options, registry *host.Registry) error {
	if err := validate(o, nil); err != nil {
		return err
	}
	_, err := CheckDrivers(o, registry)
	return err
}

// validate refuses unsupported and contradictory options, and fills in implied ones. At a reload, active holds the
// options being replaced; at the start it is nil.
func validate(o, active *config.Options) error {
	if err := checkFeatures(o); err != nil {
		return err
	}
	if err := o.Validate(); err != nil {
		return err
	}
	if err := validateGateway(o); err != nil {
		return err
	}
	if err := validateCluster(o); err != nil {
		return err
	}
	if err := validateReplication(o); err != nil {
		return err
	}
	if err := validateStreaming(o); err != nil {
		return err
	}
	if err := resolveOperatorMode(o); err != nil {
		return err
	}
	if err := validateLeafs(o); err != nil {
		return err
	}
	if err := validateMQTT(o); err != nil {
		return err
	}
	if err := validateWebSocket(o); err != nil {
		return err
	}
	if err := validateConsole(o, active); err != nil {
		return err
	}
	if err := validateExtension(o, active); err != nil {
		return err
	}
	return addAnonymousUser(o, active)
}

// CheckDrivers checks the driver settings in o without running any external plugin. It returns a line for each thing
// that it could not check, each transform that covers protocol subjects, and each replaced secret. An error in the
// configuration is an *option.InvalidError.
func CheckDrivers(o *config.Options, registry *host.Registry) (unchecked []string, err error) {
	plugins := host.Inspect(registry)
	_, authErr := plugins.Plan(o)
	_, storesErr := store.NewPlan(o, plugins)
	_, transformsErr := transforms.NewPlan(o, plugins)
	selectionErr := transformcheck.Selection(o, o.Transforms...)
	_, deploymentsErr := newDeploymentPolicy(o, plugins)
	var all option.Report
	for _, err := range []error{authErr, storesErr, transformsErr, selectionErr, deploymentsErr} {
		var invalid *option.InvalidError
		if errors.As(err, &invalid) {
			all.Errors = append(all.Errors, invalid.Report.Errors...)
			all.Warnings = append(all.Warnings, invalid.Report.Warnings...)
		} else if err != nil {
			return nil, err
		}
	}
	unchecked = slices.Concat(plugins.Unchecked(), protocolWarnings(o), transformcheck.Warnings(o),
		deploymentWarnings(o))
	for _, warning := range o.ReplacedSecrets {
		unchecked = append(unchecked, warning.String())
	}
	return unchecked, all.Err()
}
