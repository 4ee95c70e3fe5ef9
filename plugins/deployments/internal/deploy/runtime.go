package deploy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/buildinfo"
	"github.com/trellismq/trellis/internal/base/guestgrant"
	"github.com/trellismq/trellis/internal/base/panics"
	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/deployments/rollout"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/host/observe"
	"github.com/trellismq/trellis/plugins/transforms"
	"github.com/trellismq/trellis/plugins/transforms/transformcheck"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/wasm/script/bundle"
)

// Runtime implements rollout.Runtime with a server's pipeline.
type Runtime struct {
	Transforms *transforms.Transforms
	Plugins    *host.Plugins
	Policy     func() *Policy
	Budgets    *budget.Table
	Log        panics.Logger
	// ResolvesAccounts reports whether an authenticator defines accounts. Nil means that none does.
	ResolvesAccounts func() bool
	// Options returns the server's current options.
	Options func() *config.Options
	// Lacks is called if a committed version needs a driver or runtime that the program lacks.
	Lacks func(key string, version uint64, reason error)
}

// configOf returns the options of a version, unless they could reach outside the sandbox.
func configOf(c *rollout.Candidate) (*config.Transform, error) {
	v := c.Version
	t, err := readTransform(rollout.Key(c.Owner, c.Name), v)
	switch {
	case err != nil:
		return nil, err
	case field(field(t.Beside, grantsKey), guestgrant.Files) != nil:
		return nil, forbidden("a deployed module cannot be granted files")
	case v.Kind == api.Driver && field(t.Config, "file") != nil:
		return nil, forbidden("a deployed driver cannot read a file of the server: give its config inline")
	}
	return t, nil
}

// Authorize implements rollout.Runtime.
func (r *Runtime) Authorize(c *rollout.Candidate, others int) (err error) {
	defer panics.Recover(r.Log, &err)
	policy := r.Policy()
	t, err := r.boundedConfigOf(c, policy)
	if err != nil {
		return err
	}
	resolvesAccounts := r.ResolvesAccounts != nil && r.ResolvesAccounts()
	if err := policy.authorize(c, t, others, resolvesAccounts); err != nil {
		return err
	}
	module := host.InMemory{Plugins: r.Plugins, Content: string(c.Module)}
	lacking, _ := errors.AsType[*guestgrant.MissingError](module.CheckGrants(&t.Place)) // Open reports other faults
	if err := policy.bounds.check(t, lacking, c.Owner != ""); err != nil {
		return err
	}
	if err := r.Transforms.CheckDeployment(deploymentOf(c, t)); err != nil {
		return forbidden("%v", err)
	}
	return nil
}

// boundedConfigOf is configOf with the defaults that the policy lowers.
func (r *Runtime) boundedConfigOf(c *rollout.Candidate, policy *Policy) (*config.Transform, error) {
	if err := r.checkDeployable(c.Version); err != nil {
		return nil, err
	}
	t, err := configOf(c)
	if bounds := policy.bounds; err == nil && bounds != nil {
		var grants api.Options
		_ = json.Unmarshal(c.Version.Options[grantsKey], &grants) // there may be none
		bounds.lower(t, grants["kv_memory"] != nil)
	}
	return t, err
}

// checkDeployable refuses a compiled-in driver that is absent, or does not declare that users may configure it.
func (r *Runtime) checkDeployable(v *api.Version) error {
	if v.Kind != api.Driver {
		return nil
	}
	if v.Driver == "" {
		return invalid("a driver without a name cannot be deployed")
	}
	var report option.Report
	switch driver, _ := r.Plugins.Transform(&config.Place{Driver: v.Driver}, "", &report); {
	case driver == nil:
		return invalid("the driver cannot be deployed: %.400v", withoutPositions(report.Err()))
	case !driver.Describe().Deployable:
		return invalid("the driver %q cannot be deployed, because its settings may reach outside the sandbox", v.Driver)
	}
	return nil
}

func deploymentOf(c *rollout.Candidate, t *config.Transform) transforms.Deployment {
	return transforms.Deployment{Config: t, Tenant: c.Owner, Version: c.Version.Number, Digest: c.Version.Digest}
}

// Open implements rollout.Runtime.
func (r *Runtime) Open(ctx context.Context, c *rollout.Candidate) (rollout.Instance, error) {
	policy := r.Policy()
	t, err := r.boundedConfigOf(c, policy)
	if err != nil {
		return nil, err
	}
	if c.Version.Kind == api.Script {
		if _, err := bundle.Parse(c.Module); err != nil {
			return nil, invalid("the script is not a bundle: %v", err)
		}
	}
	if c.Owner != "" {
		ctx = budget.With(ctx, budget.Payer{Account: r.Budgets.Of(c.Owner), Committed: c.Committed})
	}
	lease, err := r.reserve(ctx, c, t)
	if err != nil {
		return nil, err
	}
	drivers := host.InMemory{Plugins: r.Plugins, Content: string(c.Module), Context: ctx}
	deployed, err := r.Transforms.OpenDeployed(ctx, deploymentOf(c, t), drivers)
	if err != nil {
		lease.Release()
		r.forgetUnused(t.Name)
		advice := "It is a setting of the module or driver: give it as in `--config '{\"NAME\": VALUE}'`. " +
			"`trellis plugin inspect` lists the settings"
		return nil, adviseMissing(withoutPositions(err), advice)
	}
	opened := &instance{
		Deployed: deployed, runtime: r, name: t.Name, lease: lease,
		source: &rollout.Candidate{Owner: c.Owner, Name: c.Name, Version: c.Version}, limits: limitsOf(t),
	}
	opened.policy.Store(policy)
	if err := deployed.CheckOutputs(); err != nil && !c.Committed {
		opened.Close()
		return nil, forbidden("%v", err)
	}
	if c.Committed { // its record has the module's version
		return opened, nil
	}
	if err := deployed.CheckMasks(r.Options()); err != nil && !c.Returns {
		opened.Close()
		return nil, forbidden("%v", err)
	}
	for _, plugin := range r.Plugins.InUse() {
		if plugin.Location == c.Version.Digest {
			opened.version = plugin.Version()
		}
	}
	return opened, nil
}

// SettingsOf returns the table of a version's config. That of a module is known only while the module is in use.
func (r *Runtime) SettingsOf(v *api.Version) *option.Table {
	switch v.Kind {
	case api.Script: // it declares no options
		return option.NewTable()
	case api.Driver:
		driver, _ := r.Plugins.Transform(&config.Place{Driver: v.Driver}, "", new(option.Report))
		if driver == nil {
			return nil
		}
		return driver.Describe().Options
	}
	for _, plugin := range r.Plugins.InUse() {
		if plugin.Location == v.Digest && plugin.Manifest.Transform != nil {
			return plugin.Manifest.Transform.Options
		}
	}
	return nil
}

// OpenUnavailable implements rollout.Runtime.
func (r *Runtime) OpenUnavailable(ctx context.Context, c *rollout.Candidate, cause error) (rollout.Instance, error) {
	t, err := readTransform(rollout.Key(c.Owner, c.Name), c.Version)
	if err != nil {
		return nil, err
	}
	if !r.isBuiltIn(c.Version) || isOmitted(c.Version, cause) {
		t.OnError = config.RejectOnError // until the server has stopped
		reason := fmt.Errorf("this program cannot run the deployed transform %q: %w", t.Name, cause)
		r.Lacks(rollout.Key(c.Owner, c.Name), c.Version.Number, reason)
	}
	deployed, err := r.Transforms.OpenUnavailable(ctx, deploymentOf(c, t), cause)
	if err != nil {
		return nil, err
	}
	return &instance{Deployed: deployed, runtime: r, name: t.Name}, nil
}

// isOmitted reports whether a version has failed because of the build tag slim, which leaves only a stub of its driver
// or runtime. Code that a user has deployed cannot run there, and so cannot be the source of that text.
func isOmitted(v *api.Version, cause error) bool {
	return buildinfo.Slim && v.Kind != api.WASM && strings.Contains(cause.Error(), "this is a slim build")
}

// isBuiltIn reports whether the program has the driver or the runtime of a version.
func (r *Runtime) isBuiltIn(v *api.Version) bool {
	if v.Kind != api.Driver {
		return r.Plugins.RuntimeOptions(string(v.Kind)) != nil
	}
	driver, _ := r.Plugins.Transform(&config.Place{Driver: v.Driver}, "", new(option.Report))
	return driver != nil
}

// Remove implements rollout.Runtime.
func (r *Runtime) Remove(key string) {
	r.Transforms.Undeploy(key)
	r.forgetUnused(key)
}

// forgetUnused frees the module of a name that is not in the pipeline.
func (r *Runtime) forgetUnused(name string) {
	if _, installed := r.Transforms.InstalledVerdicts(name); !installed {
		r.Plugins.ForgetTransform(name)
	}
}

// instance implements rollout.Instance.
type instance struct {
	*transforms.Deployed
	runtime *Runtime
	name    string
	version string
	lease   *budget.Lease // of a compiled-in driver; may be nil

	// A placeholder has none of these.
	source *rollout.Candidate     // without its module
	limits string                 // see limitsOf
	policy atomic.Pointer[Policy] // the latest one that is known to give it those limits
}

// limitsOf describes those options of a transform whose defaults a policy can lower.
func limitsOf(t *config.Transform) string {
	var text []byte
	if limits := field(t.Beside, limitsKey); limits != nil && len(limits.Fields) > 0 {
		text = option.WriteJSON(limits).Text
	}
	if t.Grants != nil && len(t.Grants.KV) > 0 {
		text = fmt.Append(text, t.Grants.KVMemory)
	}
	return string(text)
}

func (i *instance) IsOutdated() bool {
	policy := i.runtime.Policy()
	if i.source == nil || i.policy.Load() == policy {
		return false
	}
	t, err := i.runtime.boundedConfigOf(i.source, policy)
	if err == nil && limitsOf(t) != i.limits { // no policy causes an error
		return true
	}
	i.policy.Store(policy)
	return false
}

func (i *instance) ModuleVersion() string { return i.version }

func (i *instance) BeginProbation(previous rollout.Instance) {
	i.Deployed.BeginProbation(previous.(*instance).Deployed)
}

func (i *instance) Close() {
	i.Deployed.Close()
	i.lease.Release()
	i.runtime.forgetUnused(i.name)
}

func (i *instance) StartShadow(ctx context.Context) (func() *observe.ShadowReport, error) {
	shadow, err := i.Deployed.StartShadow(ctx)
	if err != nil {
		return nil, err
	}
	return shadow.Stop, nil
}

// CheckSelection returns why the current version of a record misses its messages under the given options, or nil.
func CheckSelection(o *config.Options, resolvesAccounts bool, r *rollout.Record) error {
	t, err := readTransform(r.Key(), r.Current())
	if err != nil {
		return err
	}
	return checkSelection(o, resolvesAccounts, r.Owner, t)
}

// KindWarnings returns a line if the callers of a module bypass the current version of a record.
func KindWarnings(o *config.Options, r *rollout.Record) []string {
	if r.Current() == nil {
		return nil
	}
	t, err := readTransform(r.Key(), r.Current())
	if err != nil {
		return nil // CheckSelection reports it
	}
	return transformcheck.KindWarnings(o, t)
}

func checkSelection(o *config.Options, resolvesAccounts bool, owner string, t *config.Transform) error {
	confined := *t
	if owner != "" {
		confined.Accounts = []string{owner}
	}
	if err := transformcheck.Selection(o, resolvesAccounts, &confined); err != nil {
		return withoutPositions(err)
	}
	return nil
}
