package deploy

import (
	"fmt"
	"slices"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/signature"
	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/deployments/rollout"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/textfile"
	"github.com/trellismq/trellis/sdk/transform"
)

// Policy says what may be deployed on one server. It is immutable.
type Policy struct {
	block   *config.Deployments // nil if nothing may be
	keys    signature.Keys
	bounds  *bounds
	options *config.Options
}

// NewPolicy reads the deployments block and its keys. sandbox is the option table of the WASM runtime, or nil if the
// program has none. The error is an *option.InvalidError.
func NewPolicy(o *config.Options, sandbox *option.Table) (*Policy, error) {
	p := &Policy{block: o.Deployments, options: o}
	if p.block == nil {
		return p, nil
	}
	var report option.Report
	for _, path := range p.block.Keys {
		keys, err := readKeys(path)
		if err != nil {
			report.Errorf(o.Pos("deployments"), "deployments: key %s: %v", path, err)
		}
		p.keys = append(p.keys, keys...)
	}
	p.bounds = readBounds(p.block, sandbox, o.Pos("deployments"), &report)
	if err := report.Err(); err != nil {
		return nil, err
	}
	return p, nil
}

func readKeys(path string) (signature.Keys, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	return signature.ParseKeys(text)
}

// Rollback returns when versions are rolled back automatically.
func (p *Policy) Rollback() rollout.RollbackPolicy {
	if p.block == nil {
		return rollout.RollbackPolicy{}
	}
	return rollout.RollbackPolicy{Window: p.block.RollbackWindow, Share: float64(p.block.RollbackPercent) / 100}
}

var errNoBlock = forbidden("its configuration has no deployments block")

// checkTenant refuses an account that is not listed.
func (p *Policy) checkTenant(account string) error {
	if p.block == nil {
		return errNoBlock
	}
	if !configured.MayDeploy(p.options, account) {
		return forbidden("account %q may not deploy transforms: it is not in the accounts of the deployments block, "+
			"and is not the system account", account)
	}
	return nil
}

func (p *Policy) checkSize(size int64) error {
	if p.block == nil {
		return errNoBlock
	}
	if size > p.block.MaxModuleSize {
		return forbidden("the module is too large: it has %d bytes, and max_module_size is %d",
			size, p.block.MaxModuleSize)
	}
	return nil
}

func (p *Policy) isConfigured(name string) bool {
	return slices.ContainsFunc(p.options.Transforms, func(t *config.Transform) bool { return t.Name == name })
}

func errConfigured(name string) error {
	return forbidden("the transform %q is in the configuration file, and can be changed only there", name)
}

// authorize checks a version, whose options are t, except against the bounds. others counts the owner's other
// transforms.
func (p *Policy) authorize(c *rollout.Candidate, t *config.Transform, others int, resolvesAccounts bool) error {
	if err := p.checkSize(c.Version.Size); err != nil {
		return err
	}
	if p.isConfigured(c.Name) || p.isConfigured(t.Name) {
		return errConfigured(c.Name)
	}
	if c.Owner != "" {
		if err := p.authorizeTenant(c.Owner, t, others); err != nil {
			return err
		}
	}
	if err := checkSelection(p.options, resolvesAccounts, c.Owner, t); err != nil {
		return err
	}
	return p.verify(c)
}

func (p *Policy) authorizeTenant(account string, t *config.Transform, others int) error {
	if err := p.checkTenant(account); err != nil {
		return err
	}
	if int64(others) >= p.block.MaxModules {
		return forbidden("account %q has reached its quota of %d deployed transforms (max_modules)",
			account, p.block.MaxModules)
	}
	if slices.ContainsFunc(t.Accounts, func(named string) bool { return named != account }) {
		return forbidden("a transform of account %q sees only that account: leave out --accounts, "+
			"or deploy it as the system account", account)
	}
	for _, hook := range []transform.Hooks{transform.OnImport, transform.OnExport} {
		if slices.Contains(t.On, hook.String()) {
			return forbidden("only the system account can deploy on the %s hook, where messages pass between accounts",
				hook)
		}
	}
	return nil
}

// verify checks a module's signature, if keys are configured.
func (p *Policy) verify(c *rollout.Candidate) error {
	if len(p.keys) == 0 {
		return nil
	}
	if c.Version.Kind == api.Driver {
		return forbidden("only signed modules can be deployed, and the built-in driver %q is unsigned",
			c.Version.Driver)
	}
	if err := p.keys.Verify(c.Module, c.Signatures); err != nil {
		return &api.Error{Code: api.Forbidden, Description: fmt.Sprint(api.OnlySigned, ": ", err)}
	}
	return nil
}
