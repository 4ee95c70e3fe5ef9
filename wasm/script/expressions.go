//go:build !slim

package script

// span is the tokens from start up to, but without, end.
type span struct{ start, end int }

// next returns the token after i, or after the brackets or the template that i opens.
func (ts tokens) next(i int) int {
	for ts[i].end > 0 {
		i = ts[i].end
	}
	return i + 1
}

// inside returns the content of the brackets that start at open.
func (ts tokens) inside(open int) span { return span{open + 1, ts[open].end} }

// isEnclosed reports whether s is one pair of brackets with its content.
func (ts tokens) isEnclosed(s span, bracket string) bool {
	return ts.is(s.start, bracket) && ts[s.start].end == s.end-1
}

// until returns the tokens from start up to one of the texts, or to the end of the enclosing brackets.
func (ts tokens) until(start int, texts ...string) span {
	end := start
	for end < len(ts) && ts[end].parent == ts[start].parent && !ts.is(end, texts...) {
		end = ts.next(end)
	}
	return span{start, end}
}

// split divides s at the separators that are outside brackets.
func (ts tokens) split(s span, separators ...string) []span {
	var parts []span
	start := s.start
	for i := s.start; i < s.end; i = ts.next(i) {
		isOptionalChain := ts.is(i, "?") && ts.is(i+1, ".")
		if ts.is(i, separators...) && !isOptionalChain {
			parts = append(parts, span{start, i})
			start = i + 1
		}
	}
	return append(parts, span{start, s.end})
}

// operands returns the parts of a conditional or logical expression that can be its value, if that is an object.
func (ts tokens) operands(s span) []span {
	var operands []span
	for _, branch := range ts.split(s, "?", ":") {
		if isCondition := branch.end < s.end && ts.is(branch.end, "?"); isCondition {
			continue
		}
		for _, alternative := range ts.split(branch, "||", "??") {
			conjuncts := ts.split(alternative, "&&")
			operands = append(operands, conjuncts[len(conjuncts)-1])
		}
	}
	return operands
}

// arguments returns the opening parenthesis of the call that s ends with, or -1.
func (ts tokens) arguments(s span) int {
	for i := s.start; i < s.end; i = ts.next(i) {
		if i > s.start && ts.isEnclosed(span{i, s.end}, "(") {
			return i
		}
	}
	return -1
}

// returned returns the operands of the return statements of the function whose body starts at open.
func (ts tokens) returned(open int) []span {
	var results []span
	for i := open + 1; i < ts[open].end; {
		after := ts.next(i)
		isParameterList := ts.is(i, "(") && !ts.is(i-1, "if", "for", "await", "while", "switch", "catch")
		startsFunction := isParameterList || ts.is(i, "=>")
		switch {
		case ts.is(i, "return") && !ts.isProperty(i):
			result := ts.until(after, ";")
			results = append(results, result)
			i = result.end
		case startsFunction && ts.is(after, "{"):
			i = ts.next(after)
		case ts.is(i, "{"):
			i++
		default:
			i = after
		}
	}
	return results
}

// isSpread reports whether the three dots of a spread start at i.
func (ts tokens) isSpread(i int) bool { return ts.is(i, ".") && ts.is(i+1, ".") && ts.is(i+2, ".") }

// isProperty reports whether the word at i names a property, as opposed to a variable or a keyword.
func (ts tokens) isProperty(i int) bool {
	isMember := ts.is(i-1, ".") && !ts.isSpread(i-3)
	isKey := ts.is(i-1, "{", ",") && ts.is(i+1, ":")
	return isMember || isKey
}

// variable is a name within one top-level statement, or within all if it is declared at the top level. The bundler
// renames variables that would shadow another.
type variable struct {
	name      string
	statement int // from 1; 0 for the top level
}

// variables returns the variable that each token names, and the tokens that name each variable.
func (ts tokens) variables() (named []variable, uses map[variable][]int) {
	global := make(map[string]bool)
	for i, t := range ts {
		if t.parent < 0 && ts.is(i-1, "var", "let", "const", "function") {
			global[t.text] = true
		}
	}
	named = make([]variable, len(ts))
	uses = make(map[variable][]int)
	statement := 1
	for i, t := range ts {
		if t.parent < 0 && ts.is(i-1, ";", "}") && ts.is(i, "var", "function", "async") {
			statement++
		}
		if !isWordRune(rune(t.text[0])) || ts.isProperty(i) {
			continue
		}
		named[i].name = t.text
		if !global[t.text] {
			named[i].statement = statement
		}
		uses[named[i]] = append(uses[named[i]], i)
	}
	return named, uses
}
