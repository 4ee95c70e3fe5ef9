package delivery

import (
	"fmt"
	"math/rand/v2"

	"github.com/trellismq/trellis/sdk/transform"
)

// MapSubject returns the subject that an account's mappings give one message, or nil if they drop it. It is for a
// service whose messages are to be mapped as those of a client are. It fails if they would lead past a mask.
func (d *Dispatcher) MapSubject(account string, name []byte) ([]byte, error) {
	a := d.ActiveAccount(account)
	if a == nil {
		return name, nil
	}
	rules := a.Mappings()
	if rules.Find(name) == nil {
		return name, nil
	}
	m := transform.Message{Subject: name}
	var answer transform.Answer
	batch := transform.Batch{Hook: transform.OnPublish, Account: account, Messages: []transform.Message{m}}
	_ = rules.Transform(d.ctx, &batch, &answer) // mappings never fail
	refusal := refusalOfMapping(d.transforms.Current(), account, name, &answer)
	if refusal != nil {
		return nil, fmt.Errorf("a mapping would take %q past the transform %q", name, refusal.Name)
	}
	share := rand.IntN(transform.Whole)
	for i := range answer.Alternatives(0) {
		r := answer.Result(0, i)
		share -= r.Share
		switch {
		case share >= 0:
		case r.Verdict == transform.Replaced:
			return r.Message(0, m).Subject, nil
		case r.Verdict == transform.Dropped:
			return nil, nil
		default:
			return name, nil
		}
	}
	return name, nil
}
