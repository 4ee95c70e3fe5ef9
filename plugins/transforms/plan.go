package transforms

import (
	"cmp"
	"slices"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
)

// Drivers knows the transform drivers of the program.
type Drivers interface {
	// Transform finds the driver of a transform that is called name. The origin is the same for
	// one that is found again and lives in the same artefact, and empty for one that is compiled
	// in. Without a driver the report says why.
	Transform(at *config.Place, name string, report *option.Report) (driver transform.Driver, origin string)
}

// Plan is what a configuration asks for, found valid and not yet opened, in the order
// in which messages meet it. It is immutable.
type Plan struct {
	stages []planned
	system string // the account that is shown to those only that name it
	// maxSubject is max_control_line: a transformer may produce no subject that a client could not publish.
	maxSubject int
}

// planned is one transform.
type planned struct {
	*config.Transform
	driver      transform.Driver
	origin      string
	description transform.Description
	settings    *option.Settings
}

// NewPlan finds out which drivers the configuration needs, and checks their settings.
// Nothing is opened. The error is an *option.InvalidError that tells everything that is
// wrong.
func NewPlan(o *config.Options, drivers Drivers) (*Plan, error) {
	p := &Plan{system: cmp.Or(o.System.Account, config.SystemAccount)}
	p.maxSubject = cmp.Or(int(o.Limits.MaxControlLine), broker.DefaultMaxControlLine)
	var report option.Report
	for _, t := range o.Transforms {
		driver, origin := drivers.Transform(&t.Place, t.Name, &report)
		if driver == nil {
			continue
		}
		s := planned{Transform: t, driver: driver, origin: origin, description: driver.Describe()}
		s.check(&report)
		p.stages = append(p.stages, s)
	}
	if err := report.Err(); err != nil {
		return nil, err
	}
	slices.SortStableFunc(p.stages, func(a, b planned) int { return cmp.Compare(a.Order, b.Order) })
	return p, nil
}

// check reads the driver's settings and holds what is asked of it against what it can.
func (p *planned) check(report *option.Report) {
	settings := p.Config
	if settings == nil {
		settings = &option.Value{Kind: option.Map, Pos: p.Pos}
	}
	p.settings = p.description.Options.Read(option.NewNode("config", settings.Pos, settings, report))
	for _, name := range p.On {
		if hook, _ := transform.HookNamed(name); p.description.Hooks&hook == 0 {
			report.Errorf(p.Written.PosOf("on"), "the driver %q does not support the hook %s, only: %s", p.description.Name, name, p.description.Hooks)
		}
	}
	if slices.Contains(p.On, transform.OnIngest.String()) && len(p.Kinds) > 0 {
		report.Errorf(p.Written.PosOf("kinds"), "kinds cannot be used with the ingest hook")
	}
	for _, pattern := range p.Emit {
		if reserved(pattern) {
			report.Errorf(p.Written.PosOf("emit"), "%q is reserved and cannot be emitted", pattern)
		}
	}
}

// same reports whether a transformer that was opened for p can go on serving q. Where
// messages meet it is not its business.
func (p *planned) same(q *planned) bool {
	return p.description.Capabilities&transform.Rereads == 0 && p.Name == q.Name && p.Driver == q.Driver && p.origin == q.origin && option.Same(p.Config, q.Config)
}
