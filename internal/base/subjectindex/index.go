package subjectindex

import (
	"iter"
	"slices"
	"strings"
)

// Index maps subjects, which may have wildcards, to their owners. All subjects passed to it must be valid for a
// subscription. The zero value is empty. Any number of goroutines may read it while none writes.
type Index[Owner comparable] struct{ root node[Owner] }

// node is reached by the tokens of a subject. Wildcards are stored like other tokens.
type node[Owner comparable] struct {
	children map[string]*node[Owner]
	owners   []Owner // of the subject that ends here
}

// Add records an owner of each subject.
func (x *Index[Owner]) Add(owner Owner, subjects ...string) {
	for _, name := range subjects {
		n := &x.root
		for token := range strings.SplitSeq(name, ".") {
			if n.children == nil {
				n.children = make(map[string]*node[Owner])
			}
			if n.children[token] == nil {
				n.children[token] = new(node[Owner])
			}
			n = n.children[token]
		}
		n.owners = append(n.owners, owner)
	}
}

// Remove undoes Add.
func (x *Index[Owner]) Remove(owner Owner, subjects ...string) {
	for _, name := range subjects {
		x.root.remove(owner, name)
	}
}

// remove removes an owner below n and frees the nodes that become empty. rest holds the remaining tokens.
func (n *node[Owner]) remove(owner Owner, rest string) {
	if rest == "" {
		n.owners = slices.DeleteFunc(n.owners, func(o Owner) bool { return o == owner })
		return
	}
	token, rest, _ := strings.Cut(rest, ".")
	if child := n.children[token]; child != nil {
		child.remove(owner, rest)
		if len(child.owners) == 0 && len(child.children) == 0 {
			delete(n.children, token)
		}
	}
}

// Overlapping yields, in no order, the owners of subjects that share a literal subject with one of these. It yields an
// owner once per overlapping pair.
func (x *Index[Owner]) Overlapping(subjects ...string) iter.Seq[Owner] {
	return func(yield func(Owner) bool) {
		for _, name := range subjects {
			if !x.root.visit(name, yield) {
				return
			}
		}
	}
}

// visit yields the owners below n that overlap the remaining tokens. It returns false once yield does.
func (n *node[Owner]) visit(rest string, yield func(Owner) bool) bool {
	if n == nil {
		return true
	}
	if rest == "" {
		return !slices.ContainsFunc(n.owners, func(o Owner) bool { return !yield(o) })
	}
	token, rest, _ := strings.Cut(rest, ".")
	if token != "*" && token != ">" {
		return n.children[token].visit(rest, yield) && n.children["*"].visit(rest, yield) &&
			n.children[">"].visit("", yield)
	}
	for key, child := range n.children {
		switch {
		case key == ">" || token == ">":
			if !child.visit("", yield) || !child.visit(">", yield) {
				return false
			}
		case !child.visit(rest, yield):
			return false
		}
	}
	return true
}
