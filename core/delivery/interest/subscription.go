package interest

// Subscription is a subscription as the tables see it.
type Subscription interface {
	// Facts returns its present state.
	Facts() Facts
	// Place returns where it is, and the [Link.Holder] that must not learn of it, if there is one.
	Place() (class Class, holder string)
}

// Facts describe a [Subscription].
type Facts struct {
	Record         *Record
	Subject, Queue string
	LeafCluster    string // of the leaf node that has the interest, or ""
	Weight         int    // the queue members that it stands for; at least 1
	Marked         bool   // it may lead to a stream
	Closed         bool
}

func (f *Facts) key() interestKey { return interestKey{f.Subject, f.Queue} }

func (f *Facts) markKey() interestKey { return interestKey{f.Subject, streamMarkQueue} }

// Record is what the tables keep in each subscription. Its address identifies the subscription.
type Record struct {
	count countState // guarded by Local.mu
}

// countState says whether a subscription is part of the counts of a [Local].
type countState uint8

const (
	notYetCounted countState = iota
	counted
	uncounted
)

// weights holds the weight that each subscription has in some counts.
type weights map[*Record]int

// recount records the current weight of a subscription, and returns how much it has changed.
func (w weights) recount(sub *Facts, removed bool) (delta int) {
	before := w[sub.Record]
	if removed || sub.Closed {
		delete(w, sub.Record)
		return -before
	}
	w[sub.Record] = sub.Weight
	return sub.Weight - before
}

// countedMarks holds the subscriptions whose marks are part of some counts. The zero value is empty.
type countedMarks struct{ subs map[*Record]struct{} }

// recount records whether a subscription has a mark now, and returns the change of the count.
func (c *countedMarks) recount(sub *Facts, removed bool) (delta int) {
	_, wasMarked := c.subs[sub.Record]
	isMarked := sub.Marked && !removed && !sub.Closed
	switch {
	case isMarked == wasMarked:
		return 0
	case wasMarked:
		delete(c.subs, sub.Record)
		return -1
	}
	if c.subs == nil {
		c.subs = make(map[*Record]struct{})
	}
	c.subs[sub.Record] = struct{}{}
	return 1
}
