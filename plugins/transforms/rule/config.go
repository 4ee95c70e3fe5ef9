package rule

import (
	"errors"
	"strconv"
	"strings"

	"github.com/trellismq/trellis/plugins/transforms/expression"
	"github.com/trellismq/trellis/sdk/option"
)

const (
	// maxExpressions limits the expressions of all rules, and so the time to compile them.
	maxExpressions = 1024

	typeExpression option.Type = "expression"
)

var (
	whenOption = expressionOption("when", expression.CompileCondition).
			Doc("Condition under which the rule applies; default: always.")
	subjectOption = expressionOption("subject", expression.CompileText).Doc("New subject.")
	payloadOption = expressionOption("payload", expression.CompilePayload).
			Doc("New payload: a string or bytes as they are, and any other value as JSON.")
	headersOption = option.Custom("headers", "map of expressions", readHeaders).Alias("header").
			Doc("Headers to set, by name.")
	removeOption = option.TextOrList("remove_headers").Check(checkHeaderNames).
			Doc("Headers to remove, in any letter case.")
	dropOption   = option.Switch("drop").Doc("Discard the message silently.")
	rejectOption = option.Custom("reject", typeExpression, readReason).
			Doc("Reject the message, with this expression or plain text as the reason.")

	ruleTable = option.NewTable(
		whenOption, subjectOption, payloadOption, headersOption, removeOption, dropOption, rejectOption,
	).Check(checkActions)

	rulesOption = option.Custom("rules", option.TypeBlocks, readRules).Fields(ruleTable).Required().
			Doc("Rules, of which the first that applies decides.")

	table = option.NewTable(rulesOption)
)

type compiler func(source string) (*expression.Program, error)

func expressionOption(name string, compile compiler) *option.Of[*expression.Program] {
	return option.Custom(name, typeExpression, func(n *option.Node) *expression.Program {
		return readExpression(n, compile)
	})
}

func readExpression(n *option.Node, compile compiler) *expression.Program {
	source := n.Value.Text
	switch n.Kind() {
	case option.String:
	case option.Bool:
		source = strconv.FormatBool(n.Value.Bool)
	case option.Int:
		source = strconv.FormatInt(n.Value.Int, 10)
	default:
		n.Errorf("%s: expected an expression in quotes, got %s", n.Key, n.TypeName())
		return nil
	}
	program, err := compile(source)
	var mistake *expression.Error
	switch {
	case errors.As(err, &mistake) && strings.HasPrefix(mistake.Reason, "undeclared") && isPlainText(source):
		n.Errorf(`%s: %v; a fixed text needs inner quotes, as in '"text"'`, n.Key, err)
	case err != nil:
		n.Errorf("%s: %v", n.Key, err)
	}
	return program
}

// isPlainText reports whether source lacks the characters with which an expression builds or tests a text.
func isPlainText(source string) bool { return !strings.ContainsAny(source, `"+([=`) }

// readReason also accepts plain words and true. It returns nil for false.
func readReason(n *option.Node) *expression.Program {
	if n.Kind() == option.Bool && !n.Value.Bool {
		return nil
	}
	return readExpression(n, func(source string) (*expression.Program, error) {
		if n.Kind() == option.Bool {
			source = `"refused by a rule"`
		}
		program, err := expression.CompileText(source)
		if err != nil && isPlainText(source) {
			return expression.CompileText(strconv.Quote(source))
		}
		return program, err
	})
}

func readHeaders(n *option.Node) (fields []field) {
	if n.Kind() != option.Map {
		n.Errorf("%s: expected a block of names and expressions, got %s", n.Key, n.TypeName())
		return nil
	}
	for _, f := range n.Fields() {
		checkHeaderNames(f, []string{f.Key})
		fields = append(fields, field{f.Key, readExpression(f, expression.CompileText)})
	}
	return fields
}

func checkHeaderNames(n *option.Node, names []string) {
	for _, name := range names {
		if name == "" || strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' || r > '~' || r == ':' }) {
			n.Errorf("%q is not a header name", name)
		}
	}
}

func checkActions(n *option.Node, s *option.Settings) {
	r := newRule(s)
	if r.drop && r.reject != nil || (r.drop || r.reject != nil) && r.writes != 0 {
		n.Errorf("a rule either changes, drops or rejects a message")
	}
}

func readRules(n *option.Node) (rules []rule) {
	if n.Kind() != option.List {
		n.Errorf("rules: expected a list of blocks: [ { ... } ]")
		return nil
	}
	if countValues(n.Value) > maxExpressions {
		n.Errorf("rules: more than %d expressions", maxExpressions)
		return nil
	}
	for _, item := range n.Items() {
		if item.Kind() != option.Map {
			item.Errorf("expected a rule to be a block: { ... }")
			continue
		}
		rules = append(rules, newRule(ruleTable.Read(item)))
	}
	return rules
}

// countValues counts the scalars in v.
func countValues(v *option.Value) int {
	n := 0
	for _, item := range v.List {
		n += countValues(item)
	}
	for _, f := range v.Fields {
		n += countValues(f.Value)
	}
	return max(n, 1)
}
