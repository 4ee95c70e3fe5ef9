//go:build !slim

package script

import (
	"slices"
	"strings"
)

// contextTracer follows a script's second parameter, its context. Code that uses that only through named members cannot
// read a member that it does not name. Every other use may read them all, as JSON.stringify(ctx) does.
type contextTracer struct {
	tokens
	named  []variable
	uses   map[variable][]int
	traced map[int]bool // the parameters, by their first token
}

// mayReadConnection reports whether bundled code may read the type of connection.
func mayReadConnection(code string) bool {
	if strings.Contains(code, "connection") {
		return true
	}
	ts, ok := tokenize(code)
	hidesUses := func(t token) bool { return t.text == "arguments" || t.text == "eval" }
	if !ok || slices.ContainsFunc(ts, hidesUses) {
		return true
	}
	c := &contextTracer{tokens: ts, traced: make(map[int]bool)}
	c.named, c.uses = ts.variables()
	return !c.namesMembers(ts.exportedParameters(), 1)
}

// namesMembers reports whether a function uses an argument only through named members. open starts its parameters.
func (c *contextTracer) namesMembers(open, position int) bool {
	if !c.is(open, "(") || !c.is(c.next(open), "{", "=>") || len(c.traced) > maxTraceDepth {
		return false
	}
	parameters := c.split(c.inside(open), ",")
	if last := len(parameters) - 1; last <= position && c.isSpread(parameters[last].start) {
		return false
	}
	if position >= len(parameters) {
		return true
	}
	p := parameters[position]
	switch {
	case c.traced[p.start]:
		return true
	case c.isEnclosed(p, "{"):
		return c.namesAllKeys(p.start)
	case p.end != p.start+1:
		return false
	}
	c.traced[p.start] = true
	isOtherUse := func(i int) bool { return i != p.start && !c.isMemberUse(i) }
	return !slices.ContainsFunc(c.uses[c.named[p.start]], isOtherUse)
}

// namesAllKeys reports whether the pattern that starts at open has neither a rest nor a computed key.
func (c *contextTracer) namesAllKeys(open int) bool {
	isUnnamed := func(s span) bool { return c.isSpread(s.start) || c.is(s.start, "[") }
	return !slices.ContainsFunc(c.split(c.inside(open), ","), isUnnamed)
}

// isMemberUse reports whether the name at i leads only to named members.
func (c *contextTracer) isMemberUse(i int) bool {
	parent := c.tokens[i].parent
	switch {
	case c.is(i+1, "."):
		return !c.is(i+2, "valueOf") // which returns the object itself
	case c.is(i-1, "=") && c.is(i-2, "}") && c.is(i+1, ";", ","):
		return c.namesAllKeys(c.openingOf(i - 2))
	case c.is(parent, "(") && c.is(i-1, "(", ",") && c.is(i+1, ",", ")"):
		return c.passesToMemberUser(parent, i)
	}
	return false
}

// openingOf returns the bracket that the one at end closes.
func (c *contextTracer) openingOf(end int) int {
	return slices.IndexFunc(c.tokens, func(t token) bool { return t.end == end })
}

// passesToMemberUser reports whether the argument at i goes to a function of the script that uses only its named
// members. open starts the arguments.
func (c *contextTracer) passesToMemberUser(open, i int) bool {
	arguments := c.split(c.inside(open), ",")
	position := slices.IndexFunc(arguments, func(s span) bool { return s.start == i })
	isSpread := func(s span) bool { return c.isSpread(s.start) }
	if open == 0 || position < 0 || slices.ContainsFunc(arguments, isSpread) {
		return false
	}
	parameters := -1
	for _, use := range c.uses[c.named[open-1]] {
		switch {
		case parameters < 0 && c.is(use-1, "function"):
			parameters = use + 1
		case parameters < 0 && c.is(use-1, "var", "const") && c.is(use+1, "="):
			parameters = use + 2
			if c.is(parameters, "async") {
				parameters++
			}
		case c.is(use-1, "function") || !c.is(use+1, "("): // the name may stand for another function
			return false
		}
	}
	return c.namesMembers(parameters, position)
}
