package transforms

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/passage"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
)

// ConsumerStage returns a stage that runs a transform for a consumer of an account. The caller must call release when
// it has used the stage. A transform of another account is reported like one that does not exist.
//
// The transform's subjects limit the stage only if it is configured for consumers. Otherwise they select the traffic
// of its other hooks.
func (t *Transforms) ConsumerStage(account, name string) (stage passage.Stage, release func(), err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	i := t.findLocked(account, name)
	if i < 0 {
		return stage, nil, fmt.Errorf("the account has no transform %q", name)
	}
	p, g := t.current.plan.stages[i], t.current.generations[i]
	if p.description.Hooks&transform.OnDeliver == 0 {
		return stage, nil, fmt.Errorf("the driver of transform %q does not support the hook deliver", name)
	}
	if len(p.Kinds) > 0 {
		return stage, nil, fmt.Errorf("transform %q is limited to kinds of connections", name)
	}
	if err := p.checkNameable(); err != nil {
		return stage, nil, fmt.Errorf("transform %q %w", name, err)
	}
	stage = g.consumerStage(p, t.current.plan)
	if p.tenant() == "" && g.computesHere() { // the account decides how often it runs
		stageOf(&stage).meter(account, &stage)
	}
	for _, w := range t.watchers {
		stage = w.instrumentConsumer(stage)
	}
	g.Hold()
	return stage, g.Release, nil
}

// checkNameable returns an error if a consumer could use the transform's rights on messages that it is not meant for.
// The creator of a consumer chooses its stream, and so the input.
func (p *planned) checkNameable() error {
	reachesData := p.Grants != nil && len(p.Grants.KV)+len(p.Grants.Ask) > 0
	selectsAny := func(pattern string) bool { return strings.Trim(pattern, "*>.") == "" }
	switch {
	case !slices.Contains(p.On, config.ConsumerHook) && (p.Grants.Any() || hasSecret(p.settings)):
		return errors.New("has grants or secret settings, so a consumer can name it only if it has on: consumer")
	case p.MayPublish() && slices.ContainsFunc(p.Subjects, selectsAny):
		return errors.New("has the grant publish, so a consumer can name it only if its subjects are not all wildcards")
	case reachesData && slices.ContainsFunc(p.Subjects, selectsAny):
		return errors.New("has the grant kv or ask, so a consumer can name it only if its subjects are not " +
			"all wildcards")
	}
	return nil
}

// hasSecret reports whether a setting is written that is secret, or is a block with such a setting.
func hasSecret(settings *option.Settings) bool {
	return settings != nil && slices.ContainsFunc(settings.Table().Options(), func(o *option.Option) bool {
		block, _ := settings.Value(o.Name).(*option.Settings)
		blocks, _ := settings.Value(o.Name).([]*option.Settings)
		return o.Secret && settings.Has(o.Name) || hasSecret(block) || slices.ContainsFunc(blocks, hasSecret)
	})
}

// computesHere reports whether a call takes the server's CPU for all the time in which it asks no host service.
func (g *generation) computesHere() bool {
	_, isProcess := g.transformer.(restartable)
	asks := g.Grants != nil && len(g.Grants.Ask) > 0
	return !isProcess && (asks || g.description.Capabilities&transform.Waits == 0)
}

func (g *generation) consumerStage(p planned, plan *Plan) passage.Stage {
	forConsumers := slices.Contains(p.On, config.ConsumerHook)
	onDeliver := *p.Transform
	onDeliver.On = []string{transform.OnDeliver.String()}
	p.Transform = &onDeliver
	stage := g.stages(&p, plan)[0]
	stageOf(&stage).forConsumer = true
	if !forConsumers {
		stage.Concerns = func(string, auth.ConnectionType, []byte) bool { return true }
	}
	return stage
}

// findLocked returns the position of an account's transform in the installed plan, or -1. The account's own
// deployment comes before a transform of the operator.
func (t *Transforms) findLocked(account, name string) int {
	if t.current == nil {
		return -1
	}
	plan := t.current.plan
	own := slices.IndexFunc(plan.stages, func(p planned) bool {
		return p.tenant() == account && p.Name == account+"/"+name
	})
	if own >= 0 {
		return own
	}
	return slices.IndexFunc(plan.stages, func(p planned) bool {
		return p.Name == name && coversAccount(p.Transform, plan.accounts, account)
	})
}

// VariesByClient reports whether deliver transforms may show the clients of an account different messages.
func (t *Transforms) VariesByClient(account string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.current == nil {
		return false
	}
	plan := t.current.plan
	return slices.ContainsFunc(plan.stages, func(p planned) bool {
		varies := len(p.Kinds) > 0 || p.description.Reads&(transform.Subscriber|transform.Connection) != 0
		return varies && slices.Contains(p.On, transform.OnDeliver.String()) &&
			coversAccount(p.Transform, plan.accounts, account)
	})
}

// Covering returns the configured and deployed transforms that apply to an account. They must not be changed.
// Internal use.
func (t *Transforms) Covering(account string) (all []*config.Transform) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.current == nil {
		return nil
	}
	plan := t.current.plan
	for _, p := range plan.stages {
		if coversAccount(p.Transform, plan.accounts, account) {
			all = append(all, p.Transform)
		}
	}
	return all
}
