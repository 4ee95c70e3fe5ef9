package pipeline

import (
	"slices"

	"github.com/trellismq/trellis/sdk/transform"
)

// The methods in this file describe a pipeline as a whole. A nil pipeline has no stages.

// HasStages reports whether any account has transforms at a hook.
func (p *Pipeline) HasStages(hook transform.Hooks) bool { return p != nil && len(p.At(hook)) > 0 }

// HasEgressStages reports whether any account has export, import or deliver transforms.
func (p *Pipeline) HasEgressStages() bool {
	return p != nil && len(p.At(transform.OnDeliver))+len(p.At(transform.OnImport))+len(p.At(transform.OnExport)) > 0
}

// DeliverReadsSubscriber reports whether the result of deliver transforms may depend on the subscriber's user.
func (p *Pipeline) DeliverReadsSubscriber() bool {
	return p != nil && p.Reads(transform.OnDeliver)&transform.Subscriber != 0
}

// equivalent is a transformer that can tell whether another one selects and changes messages as it does.
type equivalent interface {
	IsEquivalent(other transform.Transformer) bool
}

// SameBeforeIngest reports whether two pipelines are known to have the same transforms on the way to a stream.
func (p *Pipeline) SameBeforeIngest(other *Pipeline) bool {
	same := func(a, b Stage) bool {
		t, canTell := a.Transformer.(equivalent)
		return canTell && a.Hook == b.Hook && t.IsEquivalent(b.Transformer)
	}
	return slices.EqualFunc(p.beforeIngest(), other.beforeIngest(), same)
}

// beforeIngest leaves out the stages without a name, which only watch.
func (p *Pipeline) beforeIngest() []Stage {
	if p == nil {
		return nil
	}
	stages := slices.Concat(p.At(transform.OnPublish), p.At(transform.OnExport), p.At(transform.OnImport))
	return slices.DeleteFunc(stages, func(s Stage) bool { return s.Name == "" })
}

// RenamedSubjects returns the patterns of the subjects that publish transforms may rename in an account.
func (p *Pipeline) RenamedSubjects(account string) (patterns []string) {
	if p == nil {
		return nil
	}
	stages := p.For(transform.OnPublish, account)
	for i := range stages {
		patterns = append(patterns, stages[i].Renames(account).Sources...)
	}
	return patterns
}

// outageReporter is a transformer that knows when its plugin is down.
type outageReporter interface {
	Outage(account string, patterns []string) error
}

// IngestOutage returns an error if an ingest transform is down that messages of an account on the patterns need. The
// empty account stands for any account and subject.
func (p *Pipeline) IngestOutage(account string, patterns []string) error {
	if p == nil {
		return nil
	}
	stages := p.For(transform.OnIngest, account)
	if account == "" {
		stages = p.At(transform.OnIngest)
	}
	for _, stage := range stages {
		if reporter, ok := stage.Transformer.(outageReporter); ok {
			if err := reporter.Outage(account, patterns); err != nil {
				return err
			}
		}
	}
	return nil
}
