package option

import "slices"

// Variable describes the environment variable that a [Value] came from. A parser does not know the type of the option
// that a reference stands in, so it keeps both readings of the variable and the option picks one.
type Variable struct {
	Name string
	// Literal makes string options take Text, whatever the variable's content parses as.
	Literal bool
	Text    string
	// Parsed is the content parsed as a value of the NATS configuration language. If parsing fails, Parsed is nil and
	// SyntaxError says why.
	Parsed      *Value
	SyntaxError string
	// Truncated is set when Parsed leaves out the end of the content, such as a comment.
	Truncated bool
	// Quoted is set for the string "$NAME" of the NATS language, which is no reference although that variable exists.
	Quoted bool
}

// literal returns the variable that v came from if string options take its text, and otherwise nil.
func (v *Value) literal() *Variable {
	if v == nil || v.Variable == nil || !v.Variable.Literal {
		return nil
	}
	return v.Variable
}

// asText returns v as a string option reads it.
func asText(v *Value) *Value {
	if variable := v.literal(); variable != nil {
		return &Value{Kind: String, Pos: v.Pos, Text: variable.Text, Variable: variable}
	}
	return v
}

// asParsed returns v as an option of any other type reads it.
func asParsed(v *Value) *Value {
	variable := v.literal()
	if variable == nil || variable.Parsed == nil || v.Kind != String {
		return v
	}
	parsed := *variable.Parsed
	parsed.Pos = v.Pos
	return &parsed
}

// resolve picks the reading of environment variables in v that suits the option's type. It does not descend into
// blocks, whose tables do that.
func (o *Option) resolve(v *Value) *Value {
	switch {
	case v == nil:
		return nil
	case o.Type == TypeText, o.Type == TypeTextOrList && v.Kind != List:
		return asText(v)
	case o.Type == TypeTexts, o.Type == TypeTextOrList, o.Type == TypeTextMap:
		return withChildren(v, func(_ string, child *Value) *Value { return asText(child) })
	case o.custom:
		return v
	}
	return asParsed(v)
}

// resolve applies [Option.resolve] to a block, or a list of blocks, and to the blocks within it.
func (t *Table) resolve(v *Value) *Value {
	return withChildren(v, func(key string, child *Value) *Value {
		if v.Kind == List {
			return t.resolve(child)
		}
		o := t.Lookup(key)
		if o == nil {
			return child
		}
		child = o.resolve(child)
		if o.Table != nil {
			return o.Table.resolve(child)
		}
		return child
	})
}

// withChildren returns v with its elements or field values replaced. It returns v itself if none changes.
func withChildren(v *Value, replace func(key string, child *Value) *Value) *Value {
	result := v
	detach := func() {
		if result == v {
			copied := *v
			copied.List = slices.Clone(v.List)
			copied.Fields = slices.Clone(v.Fields)
			result = &copied
		}
	}
	for i, element := range v.List {
		if replaced := replace("", element); replaced != element {
			detach()
			result.List[i] = replaced
		}
	}
	for i, field := range v.Fields {
		if replaced := replace(field.Key, field.Value); replaced != field.Value {
			detach()
			result.Fields[i].Value = replaced
		}
	}
	return result
}

// resolved returns the node as the option reads it.
func (o *Option) resolved(n *Node) *Node {
	v := o.resolve(n.Value)
	if v == n.Value {
		return n
	}
	copied := *n
	copied.Value = v
	return &copied
}

// blameVariable replaces the errors reported since before when the node holds a variable that failed to parse and
// the option does not take text. The syntax error is the cause, and the replaced errors could show the variable's
// secrets.
func (o *Option) blameVariable(n *Node, before int) {
	variable := n.Value.literal()
	if variable == nil || variable.Parsed != nil || n.errorCount() == before || o.Type == TypeText {
		return
	}
	n.report.Errors = n.report.Errors[:before]
	n.Errorf("environment variable %s: %s", variable.Name, variable.SyntaxError)
}
