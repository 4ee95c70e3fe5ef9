//go:build !slim

package script

import "slices"

// Limits of a resultTracer. Beyond them a result counts as unknown.
const (
	maxTraceDepth = 64
	maxTraceWork  = 8 * maxTokens // tokens examined
)

// resultTracer follows the results of a script back to where they are made. A result is known if the code names all of
// its properties, or if it is the message itself. Every form that the tracer does not recognize is unknown.
type resultTracer struct {
	tokens
	named []variable
	uses  map[variable][]int
	// parameters is the start of the exported function's parameter list.
	parameters int
	// These are traced once, since one unknown result decides for the whole script.
	tracedValues, tracedFunctions map[variable]bool
	depth, work                   int
	makesMessages                 bool // some result is an object, or the message itself
}

// traceResults reports whether bundled code names every property that its results can have, and whether a result may be
// more than a verdict.
func traceResults(code string) (known, makesMessages bool) {
	ts, ok := tokenize(code)
	if !ok {
		return false, true
	}
	r := &resultTracer{
		tokens: ts, parameters: ts.exportedParameters(),
		tracedValues: make(map[variable]bool), tracedFunctions: make(map[variable]bool),
	}
	if r.parameters < 0 {
		return false, true
	}
	r.named, r.uses = ts.variables()
	for i := range ts {
		if ts.is(i+1, "as") && ts.is(i+2, "default") {
			known = r.trace(r.knownFunction, span{i, i + 1})
			return known, r.makesMessages || !known
		}
	}
	return false, true
}

// trace reports whether all spans pass a test within the tracer's limits.
func (r *resultTracer) trace(known func(span) bool, spans ...span) bool {
	r.depth++
	defer func() { r.depth-- }()
	for _, s := range spans {
		r.work += s.end - s.start
		if r.depth > maxTraceDepth || r.work > maxTraceWork || !known(s) {
			return false
		}
	}
	return true
}

// knownValue reports whether the value of an expression, or of each one in a list, is known.
func (r *resultTracer) knownValue(s span) bool {
	for _, element := range r.split(s, ",") {
		if r.isSpread(element.start) {
			element.start += len("...")
		}
		assigns := len(r.split(element, "=", "||=", "&&=", "??=")) > 1
		if assigns || !r.trace(r.knownOperand, r.operands(element)...) {
			return false
		}
	}
	return true
}

func (r *resultTracer) knownOperand(s span) bool {
	if r.is(s.start, "await") {
		s.start++
	}
	switch {
	case s.start >= s.end, r.is(s.start, "null", "undefined", "void"):
		return true
	case r.isEnclosed(s, "("), r.isEnclosed(s, "["):
		return r.trace(r.knownValue, r.inside(s.start))
	case r.isEnclosed(s, "{"):
		r.makesMessages = true
		return r.trace(r.knownProperty, r.split(r.inside(s.start), ",")...)
	case s.end == s.start+1:
		return r.knownVariable(r.named[s.start])
	}
	return r.knownCall(s)
}

func (r *resultTracer) knownProperty(s span) bool {
	if r.isSpread(s.start) {
		return r.knownValue(s)
	}
	isNamed := s.end <= s.start+1 || r.is(s.start+1, ":")
	return isNamed && !r.is(s.start, "__proto__", `"__proto__"`)
}

func (r *resultTracer) knownCall(s span) bool {
	open := r.arguments(s)
	if open < 0 {
		return false
	}
	isMethod := r.is(open-2, ".")
	switch {
	case r.isRejectOrLog(open):
		return true
	case isMethod && r.is(open-1, "map", "flatMap"):
		return r.trace(r.knownFunction, r.inside(open))
	}
	return r.trace(r.knownFunction, span{s.start, open})
}

// isRejectOrLog reports whether open starts the arguments of such a call, which returns and changes nothing.
func (r *resultTracer) isRejectOrLog(open int) bool {
	if !r.is(open, "(") || open == 0 {
		return false
	}
	receiver := open - 1
	if receiver >= 2 && r.is(receiver-1, ".") {
		receiver -= 2
	}
	uses := r.uses[r.named[receiver]]
	list := r.inside(r.parameters)
	isParameter := len(uses) > 0 && list.start <= uses[0] && uses[0] < list.end
	isContextCall := isParameter && r.is(open-1, "reject", "log")
	return isContextCall || r.is(receiver, "console")
}

// knownFunction reports whether an expression is a function whose results are all known.
func (r *resultTracer) knownFunction(s span) bool {
	if r.isEnclosed(s, "(") {
		return r.trace(r.knownFunction, r.inside(s.start))
	}
	if s.end == s.start+1 {
		return r.knownFunctionName(r.named[s.start])
	}
	list := s.start
	if r.is(list, "async") {
		list++
	}
	if r.is(list, "function") {
		list = r.until(list, "(", "*").end
	}
	if !r.is(list, "(") {
		return false
	}
	body := span{r.next(list), s.end}
	isArrow := r.is(body.start, "=>")
	if isArrow {
		body.start++
	}
	if r.isEnclosed(body, "{") {
		return r.trace(r.knownValue, r.returned(body.start)...)
	}
	return isArrow && r.trace(r.knownValue, body)
}

func (r *resultTracer) knownFunctionName(v variable) bool {
	if r.tracedFunctions[v] {
		return true
	}
	r.tracedFunctions[v] = true
	defined := false
	for _, i := range r.uses[v] {
		var definition span
		isCallback := r.is(i-1, "(") && r.is(i-2, "map", "flatMap")
		switch {
		case r.is(i-1, "function") && r.is(i+1, "(") && r.is(r.next(i+1), "{"):
			definition = span{i - 1, r.next(r.next(i + 1))}
		case r.isAssigned(i):
			definition = r.until(i+2, ",", ";")
		case isCallback, r.is(i+1, "(", "as", ";"):
			continue
		default:
			return false
		}
		if !r.trace(r.knownFunction, definition) {
			return false
		}
		defined = true
	}
	return defined
}

// isAssigned reports whether a statement assigns to the name at i, as opposed to a default in a pattern or a list.
func (r *resultTracer) isAssigned(i int) bool {
	startsStatement := r.is(i-1, "var", "let", "const", ";", "{", "}", ")", "else")
	parent := r.tokens[i].parent
	return startsStatement && r.is(i+1, "=") && !r.isWithin(parent, r.isPattern)
}

// knownVariable reports whether a variable holds only known values, and no code can add a property without naming it.
func (r *resultTracer) knownVariable(v variable) bool {
	if r.tracedValues[v] {
		return true
	}
	r.tracedValues[v] = true
	isDeclaration := func(i int) bool { return i == r.parameters+1 || r.is(i-1, "var", "let", "const") }
	isUnknown := func(i int) bool { return !r.knownUse(i) }
	return slices.ContainsFunc(r.uses[v], isDeclaration) && !slices.ContainsFunc(r.uses[v], isUnknown)
}

// knownUse reports whether the variable at i is still known after that use of it.
func (r *resultTracer) knownUse(i int) bool {
	isMethodCall := r.is(i+1, ".") && r.is(i+3, "(")
	switch {
	case i == r.parameters+1:
		r.makesMessages = true
		return true
	case r.isAssigned(i):
		return r.trace(r.knownValue, r.until(i+2, ",", ";"))
	case isMethodCall && r.is(i+2, "push"):
		return r.trace(r.knownValue, r.inside(i+3))
	case isMethodCall:
		return r.is(i+2, "json", "text")
	case r.is(i+1, "."):
		return !r.is(i+2, "__proto__")
	case !r.is(i+1, ";", ",", ":", ")", "]", "}"):
		return false
	}
	parent := r.tokens[i].parent
	isCopied := r.isSpread(i-3) && r.is(parent, "{") && !r.isWithin(parent, r.isPattern)
	isDestructured := r.is(i-1, "=") && r.is(i-2, "}")
	return isCopied || isDestructured || r.is(i-1, "var", "let") || r.isRejectOrLog(parent) || r.isReturned(i)
}

// isReturned reports whether the name at i is part of a function's result, and not an argument or assigned on the way.
func (r *resultTracer) isReturned(i int) bool {
	if parent := r.tokens[i].parent; r.is(parent, "[") {
		i = parent
	}
	parent := r.tokens[i].parent
	for ; i > parent && r.work <= maxTraceWork; i-- {
		r.work++
		if r.tokens[i].parent == parent && r.is(i, "return", "=>", "=", ";") {
			return r.is(i, "return", "=>")
		}
	}
	return false
}
