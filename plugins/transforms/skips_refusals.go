package transforms

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/sdk/option"
)

// A change is refused if it lets originals get past a mask. What is deployed already keeps running, also after a
// restart, since its messages would otherwise fail or go unmasked. Skips then names it.

// CheckMasks returns an *option.InvalidError if the transforms and the mappings of o let originals get past a mask.
// Internal use: only the server needs it.
func (p *Plan) CheckMasks(o *config.Options) error {
	var report option.Report
	for i := range p.stages {
		p.stages[i].checkTopicFilters(&report)
	}
	for skip := range p.allSkips(o, "") {
		if skip.Leaks {
			skip.report(&report)
		}
	}
	return report.Err()
}

// checkTopicFilters refuses subjects with a wildcard of MQTT, which would select nothing. Without such a wildcard, a
// "/" may be meant literally.
func (p *planned) checkTopicFilters(report *option.Report) {
	for _, pattern := range p.Subjects {
		levels := strings.FieldsFunc(pattern, func(r rune) bool { return r == '/' || r == '.' })
		hasWildcard := slices.Contains(levels, "+") || slices.Contains(levels, "#")
		if text := configured.TopicWarning(pattern); hasWildcard && text != "" {
			report.Errorf(p.Written.PosOf("subjects"), "transform %q: subjects: %s", p.Name, text)
		}
	}
}

func (s *Skip) report(to *option.Report) { to.Errorf(s.pos, "%s.\n%s", s.Summary, s.Advice) }

// refuses reports whether the skip is a reason to refuse a change by a tenant, or by the operator for "". The
// rejects_to of one owner must not keep the other from adding a mask.
func (s *Skip) refuses(tenant string) bool {
	return s.Leaks && (s.copier == nil || s.copier.tenant() == tenant)
}

// checkMasks is CheckMasks for a start or a reload. It also refuses what a reload does to deployed transforms.
func (t *Transforms) checkMasks(plan *Plan, old, next *config.Options) error {
	if err := plan.CheckMasks(next); err != nil {
		return err
	}
	t.mu.Lock()
	deployed := maps.Clone(t.deployed)
	t.mu.Unlock()
	if len(deployed) == 0 {
		return nil
	}
	existing := make(map[string]bool)
	for skip := range t.installedPlan().allSkips(old, "") {
		existing[skip.Summary] = skip.Leaks
	}
	var report option.Report
	for skip := range plan.with(deployed).allSkips(next, "") {
		if skip.refuses("") && !existing[skip.Summary] {
			if skip.pos.File == "" { // the option is a deployment's
				skip.pos = next.Pos("transforms")
			}
			skip.report(&report)
		}
	}
	return report.Err()
}

// CheckMasks refuses a version that would let originals get past a mask, or that they would get past, on a server with
// the given options. Internal use: only the server needs it.
func (d *Deployed) CheckMasks(o *config.Options) error {
	var report option.Report
	d.generation.checkTopicFilters(&report)
	if len(report.Errors) > 0 {
		return errors.New(report.Errors[0].Text)
	}
	t, name := d.owner, d.generation.Name
	t.mu.Lock()
	if t.current == nil {
		t.mu.Unlock()
		return nil
	}
	deployed := map[string]*generation{}
	maps.Copy(deployed, t.deployed)
	plan := t.configured.plan
	t.mu.Unlock()
	deployed[name] = d.generation
	plan = plan.with(deployed)
	plan.stages[plan.indexOf(name)].isCandidate = true
	for skip := range plan.allSkips(o, name) {
		if skip.refuses(d.generation.tenant()) {
			return errors.New(skip.Summary + ".\n" + skip.Advice)
		}
	}
	return nil
}
