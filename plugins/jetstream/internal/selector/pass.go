package selector

import (
	"bytes"

	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/delivery/runner"
	"github.com/trellismq/trellis/core/delivery/withheld"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/sdk/transform"
)

// pass replaces the parts of some views with the results of transforms.
type pass struct {
	views   []view // ends early if the results are large
	batch   []transform.Message
	owners  []int // the index of the view of each message in batch
	rejects bool  // a rejection is noted; otherwise it counts as a drop
	refusal error // by the budget, of the view after the last
}

// pass takes the views through the transforms that run applies, at the cost of an account. If their outputs grow large,
// it leaves the later views for another call. It fails if the budget has no memory even for the first.
func (s *Selector) pass(account string, rejects bool, run func(runner.Batch) error) error {
	p := newPass(s.views, rejects)
	err := run(runner.Batch{Messages: p.batch, Copies: s.leaseOf(account), Result: p.take})
	s.views = p.views
	if err == nil && len(p.views) == 0 {
		s.refusal = p.refusal
		return p.refusal
	}
	return err
}

// leaseOf returns the lease that pays for copies of the outputs of an account's transforms, until Forget.
func (s *Selector) leaseOf(account string) *budget.Lease {
	if s.copies[account] == nil {
		s.copies[account] = s.env.DelegateOf(account).NewLease()
	}
	return s.copies[account]
}

// newPass moves the parts of the views into a batch.
func newPass(views []view, rejects bool) *pass {
	p := &pass{
		views: views, rejects: rejects,
		batch: make([]transform.Message, 0, len(views)), owners: make([]int, 0, len(views)),
	}
	for i := range views {
		v := &views[i]
		for _, m := range v.parts {
			p.batch = append(p.batch, m)
			p.owners = append(p.owners, i)
		}
		v.parts, v.changed = nil, false
	}
	return p
}

// take adds the result for message n of the batch to its view, and reports whether the pass goes on.
func (p *pass) take(n int, r pipeline.Result) bool {
	owner := p.owners[n]
	if r.Refusal != nil {
		p.views = p.views[:owner]
		p.refusal = r.Refusal
		return false
	}
	v := &p.views[owner]
	v.add(&p.batch[n], r)
	if p.rejects && r.Stage != "" && !r.Failed {
		v.rejection = withheld.NewRejection(r.Stage, r.Reason, false).Reason
	}
	if r.Full && n+1 < len(p.batch) && p.owners[n+1] != owner {
		p.views = p.views[:owner+1]
		return false
	}
	return true
}

// add appends the outputs for one of the view's former parts. It copies the bytes that transforms have written.
func (v *view) add(in *transform.Message, r pipeline.Result) {
	v.obstacle = max(v.obstacle, r.Obstacle)
	v.failed = v.failed || r.Failed || r.Obstacle != pipeline.NoObstacle
	if v.failed {
		v.parts = nil
		return
	}
	v.changed = v.changed || len(r.Outputs) != 1
	keep := func(out, original []byte) []byte {
		if bytes.Equal(out, original) {
			return original
		}
		v.changed = true
		return bytes.Clone(out)
	}
	for _, m := range r.Outputs {
		v.parts = append(v.parts, transform.Message{
			Subject: keep(m.Subject, in.Subject), Header: keep(m.Header, in.Header),
			Payload: keep(m.Payload, in.Payload),
		})
	}
}
