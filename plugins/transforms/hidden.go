package transforms

import (
	"slices"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/delivery/mqttcopy"
	"github.com/trellismq/trellis/core/delivery/origin"
	"github.com/trellismq/trellis/plugins/host/observe"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

// markHidden marks a sample of the named transform if a transform of the operator stands between it and the account's
// subscribers. Nobody can tell what that one would remove, so a tenant must not see the sample.
func (t *Transforms) markHidden(name string, sample *observe.Sample) {
	subjects := subjectsOf(sample)
	sample.Hidden = t.operatorFollows(name, sample, func(p *planned) bool {
		return slices.ContainsFunc(subjects, p.selects)
	})
}

// hidesQuarantined is markHidden for a quarantined message. Without its header, a message that is past the publish hook
// may be a copy from any subject.
func (t *Transforms) hidesQuarantined(name string, q *keptMessage) bool {
	sample := observe.Quarantined(q.Quarantined).Sample()
	sample.Account = q.tenant // the driver may not read it
	if q.forConsumer {
		sample.On = config.ConsumerHook
	}
	if !q.readsHeader && q.On != transform.OnPublish.String() {
		return t.operatorFollows(name, sample, func(*planned) bool { return true })
	}
	t.markHidden(name, sample)
	return sample.Hidden
}

// operatorFollows reports whether a transform of the operator that satisfies selects runs after the named one, at the
// sample's hook and in its account.
func (t *Transforms) operatorFollows(name string, sample *observe.Sample, selects func(*planned) bool) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.current == nil {
		return true
	}
	plan := t.current.plan
	return slices.ContainsFunc(plan.stages, func(p planned) bool {
		return p.Name != name && p.tenant() == "" && p.follows(sample.On) &&
			coversAccount(p.Transform, plan.accounts, sample.Account) && selects(&p)
	})
}

// follows reports whether an operator's transform may change what a subscriber gets of a message that a tenant's
// transform has seen at a hook. Tenants' transforms run first at every hook but deliver.
func (p *planned) follows(hook string) bool {
	deliver := transform.OnDeliver.String()
	if hook != deliver {
		return slices.Contains(p.On, hook) || slices.Contains(p.On, deliver)
	}
	perSubscriber := len(p.Kinds) > 0 || p.description.Reads&(transform.Subscriber|transform.Connection) != 0
	return slices.Contains(p.On, deliver) && perSubscriber
}

// subjectsOf returns the subjects of a sample. For a copy, that includes its origins.
func subjectsOf(sample *observe.Sample) (subjects [][]byte) {
	subjects = origin.Of(nil, sample.Input.Header)
	for _, name := range sample.Subjects() {
		subjects = append(subjects, []byte(name))
		subjects = slices.AppendSeq(subjects, mqttcopy.Originals([]byte(name)))
	}
	return subjects
}

// VisibleTo returns the predicate that says whether a tenant's user may see a sample: only if the user could subscribe
// to all its messages, and would get them as they are.
func VisibleTo(permissions *auth.Permissions) func(*observe.Sample) bool {
	compiled, err := account.Compile(permissions)
	denied := func(name []byte) bool {
		return !compiled.ListsAllowSubscription(string(name), "") || compiled.DeliveryDenied(name, "")
	}
	return func(sample *observe.Sample) bool {
		return err == nil && !sample.Hidden && !slices.ContainsFunc(subjectsOf(sample), denied)
	}
}
