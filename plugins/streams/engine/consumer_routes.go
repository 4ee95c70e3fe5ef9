package engine

import (
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/index"
)

// routeTable finds the consumers that a message concerns, without visiting the others. Consumers with the same filter
// pattern share a route, and within a route each kind of event has its own list of the consumers that care.
type routeTable struct {
	unfiltered route  // kept outside the tree, so that a stream without filters never looks at subjects
	filtered   any    // see filteredOf
	steps      uint64 // consumers visited so far; tests use it to measure work

	passive map[*Consumer]struct{} // the members with ConsumerSettings.Passive
}

// route holds the consumers of one pattern.
type route struct {
	pattern     string
	lists       [numRoles][]*membership // in no particular order
	trackedFrom uint64                  // the removal of a lower sequence concerns none of them
	lastFound   int                     // see routeTable.find
}

// role selects one of a route's lists. A consumer enlists when it takes on a role. It is unlisted only when an event
// finds that it has dropped the role, so that switching back and forth costs nothing.
type role int

const (
	roleMember   role = iota // every consumer
	roleWaiting              // waits for new messages
	roleLive                 // retains removed messages
	roleTracking             // must learn of removals
	roleCounting             // counts evictions
	numRoles
)

// membership ties one filter of a consumer to its route.
type membership struct {
	consumer  *Consumer
	route     *route
	positions [numRoles]int // 1 + its position in each list; 0: not listed
}

func (m *membership) enlist(as role) {
	if list := &m.route.lists[as]; m.positions[as] == 0 {
		*list = append(*list, m)
		m.positions[as] = len(*list)
	}
}

func (m *membership) unlist(as role) {
	position := m.positions[as]
	if position == 0 {
		return
	}
	list := m.route.lists[as]
	last := list[len(list)-1]
	list[position-1], last.positions[as] = last, position
	list[len(list)-1], m.positions[as] = nil, 0
	m.route.lists[as] = list[:len(list)-1]
}

// routing is a consumer's side of the route table.
type routing struct {
	memberships []membership
	listed      [numRoles]bool // all memberships are in that list
	trackedFrom uint64         // the bounds of its routes and of the consumer set are no higher
	pass        uint64         // see firstVisit
}

func (r *routing) enlist(as role) {
	if !r.listed[as] {
		r.listed[as] = true
		for i := range r.memberships {
			r.memberships[i].enlist(as)
		}
	}
}

// track asks the consumer's routes for the removals from a sequence on.
func (r *routing) track(from uint64) {
	r.trackedFrom = from
	r.enlist(roleTracking)
	for i := range r.memberships {
		route := r.memberships[i].route
		route.trackedFrom = min(route.trackedFrom, from)
	}
}

// firstVisit reports whether this is the first call for a pass. A consumer with overlapping filters is found once per
// matching filter.
func (r *routing) firstVisit(pass uint64) bool {
	first := r.pass != pass
	r.pass = pass
	return first
}

// add makes a consumer a member of the routes of its filters.
func (t *routeTable) add(c *Consumer) {
	patterns := c.settings.patterns()
	c.routing = routing{memberships: make([]membership, len(patterns)), trackedFrom: untracked}
	for i, pattern := range patterns {
		r := &t.unfiltered
		if pattern != ">" {
			if r, _ = filteredOf(t).Get(pattern); r == nil {
				r = &route{pattern: pattern}
				if t.filtered == nil {
					t.filtered = new(subject.Tree[*route])
				}
				filteredOf(t).Set(pattern, r)
			}
		}
		c.routing.memberships[i] = membership{consumer: c, route: r}
	}
	c.routing.enlist(roleMember)
	if c.settings.Passive {
		if t.passive == nil {
			t.passive = make(map[*Consumer]struct{})
		}
		t.passive[c] = struct{}{}
	}
}

// remove takes a consumer out of all lists, and deletes the routes that become empty.
func (t *routeTable) remove(c *Consumer) {
	for i := range c.routing.memberships {
		m := &c.routing.memberships[i]
		for as := range numRoles {
			m.unlist(as)
		}
		if m.route != &t.unfiltered && len(m.route.lists[roleMember]) == 0 {
			filteredOf(t).Delete(m.route.pattern)
		}
	}
	c.routing = routing{}
	delete(t.passive, c)
}

// each calls yield for the routes that match a subject of the index, and reports whether it came to the end.
func (t *routeTable) each(x *index.Index, id index.SubjectID, yield func(*route) bool) bool {
	return yield(&t.unfiltered) && (filteredOf(t).Len() == 0 || filteredOf(t).Match(subject.View(x.Name(id)), yield))
}

// eachByName is each for a subject that need not be in the index.
func (t *routeTable) eachByName(name []byte, yield func(*route) bool) bool {
	return yield(&t.unfiltered) && filteredOf(t).Match(subject.View(name), yield)
}

// eachCovering calls yield for the routes that match every subject of a pattern, until it returns false.
func (t *routeTable) eachCovering(pattern string, yield func(*route) bool) {
	if yield(&t.unfiltered) {
		filteredOf(t).Covering(pattern, yield)
	}
}

// eachWithin calls visit for the filtered routes that match only subjects of a pattern.
func (t *routeTable) eachWithin(pattern string, visit func(*route)) {
	if !subject.ValidSubscription(pattern) {
		return
	}
	filteredOf(t).Intersecting(pattern, func(r *route) bool {
		if subject.SubsetOf(r.pattern, pattern) {
			visit(r)
		}
		return true
	})
}

// visit calls handle for the consumers in one list of a route, and unlists those for which it returns false.
func (t *routeTable) visit(r *route, as role, handle func(*Consumer) (keep bool)) {
	for i := 0; i < len(r.lists[as]); {
		t.steps++
		if m := r.lists[as][i]; handle(m.consumer) {
			i++
		} else {
			m.unlist(as)
			m.consumer.routing.listed[as] = false
		}
	}
}

// find returns a member of a route that satisfies a condition, or nil. It resumes where the last search ended, so
// that consumers which acknowledge a message one after the other are not checked again and again.
func (t *routeTable) find(r *route, condition func(*Consumer) bool) *Consumer {
	members := r.lists[roleMember]
	for n := range members {
		t.steps++
		if i := (r.lastFound + n) % len(members); condition(members[i].consumer) {
			r.lastFound = i
			return members[i].consumer
		}
	}
	return nil
}

// noRoutes stands for a tree that has not been made yet. It stays empty.
var noRoutes subject.Tree[*route]

// filteredOf returns the tree in t.filtered. Every importer would compile the methods of a generic field again.
func filteredOf(t *routeTable) *subject.Tree[*route] {
	if tree, made := t.filtered.(*subject.Tree[*route]); made {
		return tree
	}
	return &noRoutes
}
