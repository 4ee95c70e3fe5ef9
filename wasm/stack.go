package wasm

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ianlancetaylor/demangle"

	"github.com/trellismq/trellis/internal/base/printable"
)

const (
	// stackHeading precedes the frames in an error of wazero, which has no other way to report them. Each frame is a
	// line like "\tmodule.function(i32,i32) i32", and a function without a name is "$" and its index.
	stackHeading = "\nwasm stack trace:\n"
	// maxFrames leaves room for the guest's own functions after those of Rust's allocator and abort.
	maxFrames = 12
	// maxFunctionName is the number of bytes of a name that are shown.
	maxFunctionName = 120
)

// withStack adds the guest's stack, from the runtime's error, to the failure of a call. It adds nothing for a module
// without function names, or for a script, which has a stack of its own.
func (p *program) withStack(failure, cause error) error {
	if p.script != nil {
		return failure
	}
	names := stackFunctions(cause.Error(), p.module.Name())
	if len(names) == 0 {
		return failure
	}
	if len(names) > maxFrames {
		names = append(names[:maxFrames], "...")
	}
	return fmt.Errorf("%w in %s", failure, strings.Join(names, ", from "))
}

// stackFunctions returns the named functions in an error of wazero, innermost first. A function that calls itself
// appears once.
func stackFunctions(text, module string) (names []string) {
	heading := strings.LastIndex(text, stackHeading)
	if heading < 0 {
		return nil
	}
	for line := range strings.Lines(text[heading+len(stackHeading):]) {
		frame, isFrame := strings.CutPrefix(line, "\t")
		if !isFrame {
			break // Go's own stack may follow
		}
		signature := parametersAt(frame)
		if signature < 0 {
			continue
		}
		name := strings.TrimPrefix(frame[:signature], module+".")
		if name != "" && !strings.HasPrefix(name, "$") {
			names = append(names, printableName(demangleRust(name)))
		}
	}
	return slices.Compact(names)
}

// parametersAt returns where the signature begins in a frame, or -1. A name may have parentheses too.
func parametersAt(frame string) int {
	last := strings.LastIndex(frame, "(")
	if strings.HasSuffix(frame[:max(last, 0)], ") ") { // the last pair has several results
		return strings.LastIndex(frame[:last], "(")
	}
	return last
}

// printableName makes a name safe for a line of the log. The module's author has chosen it, who may be a tenant.
func printableName(name string) string {
	if len(name) > maxFunctionName {
		name = name[:maxFunctionName] + "..."
	}
	return printable.Replace(name, '?')
}

// rustHashSize is the length of the last element of a Rust symbol: "h" and 16 hexadecimal digits.
const rustHashSize = 17

// rustEscapes undoes the escapes in an element of a Rust symbol.
var rustEscapes = strings.NewReplacer(
	"..", "::", "$LT$", "<", "$GT$", ">", "$LP$", "(", "$RP$", ")", "$RF$", "&", "$BP$", "*", "$C$", ",",
	"$u20$", " ", "$u27$", "'", "$u2b$", "+", "$u3b$", ";", "$u3d$", "=", "$u5b$", "[", "$u5d$", "]",
	"$u7b$", "{", "$u7d$", "}",
)

// demangleRust turns a symbol of Rust into its path, such as geo::parse. It returns any other symbol unchanged.
func demangleRust(symbol string) string {
	if strings.HasPrefix(symbol, "_R") {
		return demangleRustV0(symbol)
	}
	return demangleRustLegacy(symbol)
}

// A symbol in the v0 mangling nests, and refers to its own parts. These limits bound the work that one can cause.
const (
	maxV0Symbol  = 4 << 10
	maxV0PathLog = 9 // the path has at most 512 bytes, which is more than maxFunctionName
)

// withoutArguments removes the brackets that the library leaves of generic arguments.
var withoutArguments = strings.NewReplacer("::<>", "", "<>", "")

// demangleRustV0 is demangleRust for the v0 mangling, such as _RNvC3geo5parse.
func demangleRustV0(symbol string) string {
	if len(symbol) > maxV0Symbol {
		return symbol
	}
	path, err := demangle.ToString(symbol, demangle.NoTemplateParams, demangle.MaxLength(maxV0PathLog))
	if err != nil {
		return symbol
	}
	return withoutArguments.Replace(path)
}

// demangleRustLegacy is demangleRust for the legacy mangling, such as _ZN3geo5parse17h0123456789abcdefE.
func demangleRustLegacy(symbol string) string {
	rest, isMangled := strings.CutPrefix(symbol, "_ZN")
	if !isMangled {
		return symbol
	}
	var path []string
	for !strings.HasPrefix(rest, "E") {
		element := strings.TrimLeft(rest, "0123456789")
		size, err := strconv.Atoi(rest[:len(rest)-len(element)])
		if err != nil || size > len(element) {
			return symbol
		}
		path = append(path, element[:size])
		rest = element[size:]
	}
	last := len(path) - 1
	if last < 1 || len(path[last]) != rustHashSize || path[last][0] != 'h' {
		return symbol
	}
	for i, element := range path {
		if strings.HasPrefix(element, "_$") { // an element may not begin with an escape
			path[i] = element[1:]
		}
	}
	return rustEscapes.Replace(strings.Join(path[:last], "::"))
}
