//go:build !slim

package script

import "slices"

// maxNesting is how many enclosing literals are examined for each use of the name, which keeps the time linear.
const maxNesting = 16

// setsSubject reports whether bundled code may set the property "subject" of a result. In doubt it does: a missed
// rename loses the messages of leaf nodes, while a false one costs traffic and their "no responders".
func setsSubject(code string) bool {
	ts, ok := tokenize(code)
	if !ok {
		return true
	}
	own := ts.messageUses()
	for i := range ts {
		if ts.is(i, "subject", `"subject"`, "`subject`") && ts.writesProperty(i, own) {
			return true
		}
	}
	return false
}

// writesProperty reports whether the name at i may set a property of a result. own is the result of messageUses.
func (ts tokens) writesProperty(i int, own map[int]bool) bool {
	before, after := i-1, i+1
	computed := !ts.is(i, "subject") && ts.is(before, "[") && ts.is(after, "]")
	if computed {
		before--
		after++
	}
	parent := ts[before+1].parent
	assigned := ts.is(after, "=", "+=", "||=", "&&=", "??=")
	isMember := ts.is(before, ".") || computed && ts.endsValue(before)
	isKey := ts.is(parent, "{") && ts.is(before, "{", ",") && ts.is(after, ":", ",", "}")
	switch {
	case isMember:
		return assigned || ts.is(after, ",", "]", "}") && ts.isWithin(parent, ts.isPattern)
	case isKey:
		unchanged := ts.is(after, ":") && own[after+1] && ts.is(after+3, "subject") && ts.is(after+4, ",", "}")
		return !unchanged && !ts.isWithin(parent, ts.isPattern) && !ts.isWithin(parent, ts.isData)
	}
	inClass := ts.is(parent-1, "class") || ts.is(parent-2, "class", "extends")
	return ts.is(before, "get") || inClass && assigned
}

// isWithin reports whether the object or array that starts at open passes a test, or one that has it as an element.
func (ts tokens) isWithin(open int, test func(open int) bool) bool {
	for range maxNesting {
		if !ts.is(open, "{", "[") || ts.endsValue(open-1) { // a block or an index
			return false
		}
		if test(open) {
			return true
		}
		if !ts.is(open-1, ":", ",", "[") {
			return false
		}
		open = ts[open].parent
	}
	return false
}

// isPattern reports whether the object or array that starts at open is a destructuring pattern.
func (ts tokens) isPattern(open int) bool {
	if ts.is(ts[open].end+1, "=", "of") {
		return true
	}
	list := ts[open].parent
	return ts.is(list, "(") && ts.is(open-1, "(", ",") && ts.is(ts[list].end+1, "=>", "{")
}

// isData reports whether the object or array that starts at open becomes a payload, headers or a log line.
func (ts tokens) isData(open int) bool {
	if ts.is(open-1, ":") {
		return ts.is(open-2, "json", `"json"`, "headers", `"headers"`) && ts.is(open-3, "{", ",")
	}
	call := ts[open].parent
	isMethodArgument := ts.is(call, "(") && ts.is(call-2, ".") && ts.is(open-1, "(", ",")
	return isMethodArgument && (ts.is(call-1, "log", "stringify") || ts.is(call-3, "console"))
}

// messageUses returns the tokens at which the exported function takes a member of its first parameter, or nil if it
// assigns to that parameter. The bundler renames variables that would shadow it.
func (ts tokens) messageUses() map[int]bool {
	list := ts.exportedParameters()
	if list < 0 {
		return nil
	}
	uses := make(map[int]bool)
	for i := ts[list].end; i < len(ts); i++ {
		if ts[i].parent < 0 && ts.is(i, ";", "}") {
			break
		}
		if ts.is(i, ts[list+1].text) {
			if ts.is(i+1, "=") {
				return nil
			}
			uses[i] = ts.is(i+1, ".")
		}
	}
	return uses
}

// exportedParameters returns the start of the default export's parameter list, or -1.
func (ts tokens) exportedParameters() int {
	name := ""
	for i, t := range slices.Backward(ts) {
		if ts.is(i+1, "as") && ts.is(i+2, "default") {
			name = t.text
		}
		declares := t.parent < 0 && ts.is(i, name) && ts.is(i-1, "var", "function")
		if !declares {
			continue
		}
		next := i + 1
		for ts.is(next, "=", "async", "function") {
			next++
		}
		if ts.is(next, "(") {
			return next
		}
		if ts.is(next+1, ";") { // an alias of an earlier declaration
			name = ts[next].text
		}
	}
	return -1
}
