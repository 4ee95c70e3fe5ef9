package transforms

import (
	"slices"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/internal/core/mqttcopy"
	"github.com/trellismq/trellis/internal/core/origin"
	"github.com/trellismq/trellis/internal/observe"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

// markHidden marks a sample of the named transform if a transform of the operator stands between it and the account's
// subscribers. Nobody can tell what that one would remove, so a tenant must not see the sample.
func (t *Transforms) markHidden(name string, sample *observe.Sample) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.current == nil {
		sample.Hidden = true
		return
	}
	plan, subjects := t.current.plan, subjectsOf(sample)
	sample.Hidden = slices.ContainsFunc(plan.stages, func(p planned) bool {
		return p.Name != name && p.tenant() == "" && p.follows(sample.On) &&
			coversAccount(p.Transform, plan.accounts, sample.Account) && slices.ContainsFunc(subjects, p.selects)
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
		return compiled != nil && (!compiled.CanSubscribe(string(name), "") || compiled.DeliveryDenied(name, ""))
	}
	return func(sample *observe.Sample) bool {
		return err == nil && !sample.Hidden && !slices.ContainsFunc(subjectsOf(sample), denied)
	}
}
