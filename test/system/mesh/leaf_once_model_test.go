//go:build integration

package mesh

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/subject"
)

// The model of TestEverythingHappensOnce: a tree of systems, and what each message must cause in it.

// The accounts of every system.
const (
	linked   = "A" // has a leaf node connection to the parent system
	services = "B" // exports services to A, and may have a connection too
	streams  = "C" // exports a stream to A, and has no connection
)

var (
	onceSubjects = []string{"x.0", "x.1", "y.0", "y.1"}
	oncePatterns = map[string][]string{
		linked:   append([]string{"x.*", "y.*", "*.0", "w.*"}, onceSubjects...),
		services: {"s.0", "s.1", "s.*"},
	}
	// A weighted mapping yields w.a or w.b. The model calls both "w.any", since no pattern in use tells them apart.
	onceMappings = []rule{
		{"x.0", `"x.1"`, func(string) string { return "x.1" }},
		{"x.0", `"x.0"`, func(name string) string { return name }},
		{"y.*", `"x.{{wildcard(1)}}"`, func(name string) string { return "x" + name[1:] }},
		{"y.1", `"y.{{partition(1)}}"`, func(string) string { return "y.0" }},
		{"x.1", `[{destination: w.a, weight: 50}, {destination: w.b, weight: 50}]`,
			func(string) string { return "w.any" }},
	}
)

// rule is a subject mapping.
type rule struct {
	source, destination string
	apply               func(name string) string
}

// system is a server, a cluster or a super-cluster, whose servers share one configuration.
type system struct {
	name         string
	clusters     []int // the number of servers in each
	parent       *system
	neighbours   []*system
	mappings     []rule
	service      string // the subject of A that imports "s.*" from B, or ""
	stream       string // the subject of A that imports "c.*" from C, or ""
	linkServices bool   // B has a connection to the parent system
	receivers    []*receiver
}

// receiver is a subscription of a client, or of a service inside a server, which also responds.
type receiver struct {
	name, account, pattern, queue string
	server                        int
	internal                      bool
	stream                        bool // the service is a stream
}

// key is the same for the members of a queue group.
func (r *receiver) key() string {
	if r.queue != "" {
		return "group " + r.queue
	}
	return r.name
}

func (s *system) size() (n int) {
	for _, servers := range s.clusters {
		n += servers
	}
	return n
}

func oneOf[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

// randomSystems returns a tree, parents first. Only its root may have gateways.
func randomSystems(r *rand.Rand) (all []*system) {
	linkServices := r.IntN(3) == 0
	for i := range 2 + r.IntN(2) + r.IntN(2) {
		s := &system{name: fmt.Sprint("K", i), clusters: []int{oneOf(r, 1, 2, 2, 3)}, linkServices: linkServices}
		if i > 0 {
			s.parent = oneOf(r, all[i-1], oneOf(r, all...))
			s.neighbours = []*system{s.parent}
			s.parent.neighbours = append(s.parent.neighbours, s)
		} else if r.IntN(3) == 0 {
			s.clusters = []int{1 + r.IntN(2), 1 + r.IntN(2)}
		}
		s.service, s.stream = oneOf(r, "", "x.*", "y.*"), oneOf(r, "", "", "x.*", "y.*")
		for range r.IntN(3) {
			m := oneOf(r, onceMappings...)
			overlaps := func(other rule) bool { return subject.Intersects(other.source, m.source) }
			if !slices.ContainsFunc(s.mappings, overlaps) {
				s.mappings = append(s.mappings, m)
			}
		}
		for n := range 3 + r.IntN(4*s.size()) {
			account := oneOf(r, linked, linked, services)
			s.receivers = append(s.receivers, &receiver{
				name: fmt.Sprintf("subscriber %d of %s", n, s.name), account: account,
				pattern: oneOf(r, oncePatterns[account]...), queue: oneOf(r, "", "", account, account+s.name),
				server: r.IntN(s.size()), internal: r.IntN(4) == 0,
			})
		}
		all = append(all, s)
	}
	for _, s := range all { // the number of responses must not depend on the choice of a member
		for _, receiver := range s.receivers {
			if receiver.internal && receiver.queue != "" {
				receiver.queue += "-internal"
			}
		}
	}
	return all
}

// mappingsBlock returns the system's mappings as an option.
func (s *system) mappingsBlock() string {
	var mappings []string
	for _, m := range s.mappings {
		mappings = append(mappings, fmt.Sprintf("%q: %s", m.source, m.destination))
	}
	return "mappings {" + strings.Join(mappings, ", ") + "}"
}

// accounts returns the system's accounts block, with further options of account A.
func (s *system) accounts(options string) string {
	var imports []string
	if s.service != "" {
		imports = append(imports, fmt.Sprintf(`{service: {account: B, subject: "s.*"}, to: %q}`, s.service))
	}
	if s.stream != "" {
		imports = append(imports, fmt.Sprintf(`{stream: {account: C, subject: "c.*"}, to: %q}`, s.stream))
	}
	return fmt.Sprintf(`accounts {
  A { users: [{user: A, password: p}], imports: [%s], %s }
  B { users: [{user: B, password: p}], exports: [{service: "s.*", response_type: stream}] }
  C { users: [{user: C, password: p}], exports: [{stream: "c.*"}] }
  SYS {}
}
`, strings.Join(imports, ", "), options)
}

func (s *system) String() string {
	var text strings.Builder
	fmt.Fprintf(&text, "%s has clusters of %v servers", s.name, s.clusters)
	if s.parent != nil {
		fmt.Fprintf(&text, ", is a leaf of %s, and B is connected: %t", s.parent.name, s.linkServices)
	}
	fmt.Fprintf(&text, "\n%s", s.accounts(s.mappingsBlock()))
	for _, r := range s.receivers {
		fmt.Fprintf(&text, "%+v\n", *r)
	}
	return text.String()
}

// bounds is the least and the greatest number of copies.
type bounds struct{ least, most int }

// responses is the key of the publisher, which gets a response from each internal service.
const responses = "the publisher"

// model computes how many copies of one message each receiver gets.
type model struct {
	all  []*system
	want map[string]bounds
}

// variant is a message in one account under one subject. A mapping or an import makes a new one.
type variant struct {
	account, subject string
	reached          []*system
}

// expect returns the copies by the key of the receiver, for a message that a client of a system publishes.
func expect(all []*system, s *system, account, name string) map[string]bounds {
	m := &model{all: all, want: map[string]bounds{}}
	switch {
	case account == linked:
		m.start(s, nil, linked, s.mapped(name), true)
	case s.stream != "":
		m.start(s, nil, linked, s.stream[:1]+name[1:], false)
	}
	return m.want
}

func (s *system) mapped(name string) string {
	for _, m := range s.mappings {
		if subject.Matches(m.source, name) {
			return m.apply(name)
		}
	}
	return name
}

// start follows a new variant. Each subscriber and each group that it reaches gets one copy.
func (m *model) start(s, from *system, account, name string, imports bool) {
	v := &variant{account: account, subject: name}
	m.spread(v, s, from, imports)
	served, uncertain := map[string]*receiver{}, map[string]bool{}
	for _, s := range m.all {
		for _, r := range s.receivers {
			switch {
			case r.account != account || !subject.Matches(r.pattern, name):
			case slices.Contains(v.reached, s):
				served[r.key()] = r
			default: // the member may be chosen, although a mapping on the way to it changes the subject
				uncertain[r.key()] = true
			}
		}
	}
	for key, r := range served {
		m.add(key, uncertain[key])
		if r.internal {
			m.add(responses, uncertain[key])
		}
	}
}

func (m *model) add(key string, uncertain bool) {
	b := m.want[key]
	b.most++
	if !uncertain {
		b.least++
	}
	m.want[key] = b
}

func (m *model) spread(v *variant, s, from *system, imports bool) {
	v.reached = append(v.reached, s)
	if imports && v.account == linked && s.service != "" && subject.Matches(s.service, v.subject) {
		m.start(s, nil, services, "s"+v.subject[1:], false)
	}
	for _, next := range s.neighbours {
		switch {
		case next == from, v.account == services && !s.linkServices:
		case v.account == linked && next.mapped(v.subject) != v.subject:
			m.start(next, s, linked, next.mapped(v.subject), true)
		default:
			m.spread(v, next, s, true)
		}
	}
}
