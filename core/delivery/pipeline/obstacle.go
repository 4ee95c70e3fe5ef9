package pipeline

import (
	"github.com/trellismq/trellis/internal/base/rejection"
	"github.com/trellismq/trellis/sdk/transform"
)

// ObstacleKind is a reason to drop or reject a message that is no verdict on its content.
type ObstacleKind uint8

// The kinds. If the parts of a message meet several, the latest kind in this list applies.
const (
	NoObstacle ObstacleKind = iota
	CostLimit               // a transform has used up the work that it may do for one message
	RateLimit               // a transform has answered, with a verdict that it has marked as temporary
	Outage                  // a transform is down, slow or over a quota
)

// Obstacle is what has stopped a message without judging it, whether by a drop or a rejection.
type Obstacle struct {
	Kind ObstacleKind
	rejection.Rejection
}

// Obstacle returns what has stopped input n, or a message made of it, without judging it.
func (r *Run) Obstacle(n int) Obstacle { return r.finished(n).obstacle }

// RejectedForSubscriber reports whether the transform that has rejected input n may pass it for another subscriber.
func (r *Run) RejectedForSubscriber(n int) bool { return r.finished(n).rejectedForSubscriber }

func (in *input) noteObstacle(kind ObstacleKind, r rejection.Rejection) {
	if kind > in.obstacle.Kind {
		in.obstacle = Obstacle{kind, r}
	}
}

// noteFailure records the obstacle, if any, in a failure that has stopped an item.
func (r *Run) noteFailure(s *Stage, item *Item, cause rejection.Cause) {
	switch in := &r.inputs[item.input]; {
	case cause.Kind == rejection.Unavailable:
		in.noteObstacle(Outage, cause.At(s.Name))
	case cause.IsCostLimit():
		in.noteObstacle(CostLimit, cause.At(s.Name))
	}
}

// noteRateLimit is noteFailure for a drop or rejection that the transform has decided itself.
func (r *Run) noteRateLimit(s *Stage, item *Item, result *transform.Result) {
	if !result.Temporary() {
		return
	}
	cause := CauseOf(result)
	if cause.Reason == "" { // a drop has none
		cause.Reason = "rate limit exceeded"
	}
	r.inputs[item.input].noteObstacle(RateLimit, cause.At(s.Name))
}
