package transforms

import (
	"cmp"
	"slices"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/reserved"
	"github.com/trellismq/trellis/plugins/host/pluginsettings"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
)

// Drivers looks up the program's transform drivers.
type Drivers interface {
	// Transform returns the driver for the transform called name. The origin identifies a plugin's artefact: it is the
	// same while the artefact is unchanged, and empty for a compiled-in driver. If there is no driver, Transform adds
	// the reason to report.
	Transform(at *config.Place, name string, report *option.Report) (driver transform.Driver, origin string)
}

// Plan is the validated list of a configuration's transforms, in pipeline order. Nothing in it is open. It is
// immutable.
type Plan struct {
	stages   []planned
	accounts accountRules
	// maxSubject is max_control_line: a transformer may produce no subject that a client could not publish.
	maxSubject int
	preloaded  []string // see preloadedAccounts
}

// planned is one transform.
type planned struct {
	*config.Transform
	driver      transform.Driver
	origin      string
	description transform.Description
	// onlyPublishes is set if the driver has no effects but its publications, which the host can discard.
	onlyPublishes bool
	settings      *option.Settings
	deployed      *Deployment // nil for a configured transform
	isCandidate   bool        // it is being deployed, and not installed yet
}

// NewPlan determines which drivers the configuration needs, and validates their settings. It opens nothing. The error
// is an *option.InvalidError that lists all problems.
func NewPlan(o *config.Options, drivers Drivers) (*Plan, error) { return newPlan(o, drivers, nil) }

// newPlan is NewPlan, except that it does not validate those of some stages again that are unchanged. A validation may
// read the files that the settings name.
func newPlan(o *config.Options, drivers Drivers, valid []planned) (*Plan, error) {
	p := new(Plan)
	p.accounts = accountRules{system: cmp.Or(o.System.Account, config.SystemAccount), patterns: o.AccountPatterns()}
	p.maxSubject = cmp.Or(int(o.Limits.MaxControlLine), broker.DefaultMaxControlLine)
	p.preloaded = preloadedAccounts(o, drivers, p.accounts.system)
	var report option.Report
	for _, t := range o.Transforms {
		driver, origin := drivers.Transform(&t.Place, t.Name, &report)
		if driver == nil {
			continue
		}
		isSame := func(s planned) bool { return s.Name == t.Name && s.origin == origin && option.Same(s.Transform, t) }
		if i := slices.IndexFunc(valid, isSame); i >= 0 {
			p.stages = append(p.stages, valid[i])
			continue
		}
		s := planned{Transform: t, driver: driver, origin: origin, description: driver.Describe()}
		s.applyGrants()
		s.check(&report)
		p.stages = append(p.stages, s)
	}
	if err := report.Err(); err != nil {
		return nil, err
	}
	slices.SortStableFunc(p.stages, func(a, b planned) int { return cmp.Compare(a.Order, b.Order) })
	return p, nil
}

// check parses the driver's settings, and validates the transform's options against what the driver supports.
func (p *planned) check(report *option.Report) {
	settings := p.Config
	if settings == nil {
		settings = &option.Value{Kind: option.Map, Pos: p.Pos}
	}
	p.settings = p.description.Options.Read(option.NewNode("config", settings.Pos, settings, report))
	pluginsettings.Check(p.origin, p.settings, report)
	for _, name := range p.On {
		hook, _ := transform.HookNamed(name)
		if name == config.ConsumerHook {
			hook = transform.OnDeliver
		}
		if p.description.Hooks&hook == 0 {
			report.Errorf(p.Written.PosOf("on"), "the driver %q does not support the hook %s, only: %s",
				p.description.Name, name, p.description.Hooks)
		}
	}
	if slices.Contains(p.On, transform.OnIngest.String()) && len(p.Kinds) > 0 {
		key := "kinds"
		if len(p.ExceptKinds) > 0 {
			key = "except_kinds"
		}
		report.Errorf(p.Written.PosOf(key), "%s cannot be used with the ingest hook", key)
	}
	if reserved.NoEmit.Covers([]byte(p.RejectsTo)) {
		report.Errorf(p.Written.PosOf("rejects_to"), "%q is reserved and cannot receive rejected messages", p.RejectsTo)
	}
	for _, pattern := range p.Emit {
		if reserved.NoEmit.Covers([]byte(pattern)) {
			report.Errorf(p.Written.PosOf("emit"), "%q is reserved and cannot be emitted", pattern)
		}
	}
}

// same reports whether p and q open the same driver with the same settings. Their hooks and filters do not matter for
// that.
func (p *planned) same(q *planned) bool {
	return p.Name == q.Name && p.Driver == q.Driver && p.origin == q.origin && option.Same(p.Config, q.Config) &&
		option.Same(p.Grants, q.Grants)
}
