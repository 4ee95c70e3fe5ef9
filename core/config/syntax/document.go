package syntax

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/trellismq/trellis/sdk/option"
)

// Document is one file as it is written: its comments are kept, what it refers to
// and includes is not looked up. In its tree a reference is a value that
// [ReferenceOf] knows, an include a field that [IncludeOf] knows.
type Document struct {
	Root  *option.Value
	notes map[*option.Value]*Notes
	// While the file is read: its comments, in their order, and the lines on which
	// values end that span several.
	comments []comment
	ends     map[*option.Value]int
}

// comment is the text of one comment, without its mark.
type comment struct {
	text string
	line int
	// alone: nothing stands before it on its line.
	alone bool
}

// NewDocument returns a document that is still to be read: its reader notes what it
// comes across and then calls Complete.
func NewDocument() *Document {
	return &Document{ends: make(map[*option.Value]int), notes: make(map[*option.Value]*Notes)}
}

// Complete ends the reading: root is the tree, and each comment finds the value that
// it belongs to.
func (d *Document) Complete(root *option.Value) {
	d.Root = root
	for _, c := range d.assign(root, d.comments) {
		n := d.of(root)
		n.Inside = append(n.Inside, c.text)
	}
	d.comments, d.ends = nil, nil
}

// Comment notes a comment; they come in the order of the file. A comment that is
// noted twice counts once.
func (d *Document) Comment(text string, line int, alone bool) {
	if n := len(d.comments); n > 0 && d.comments[n-1].line >= line {
		return
	}
	d.comments = append(d.comments, comment{text, line, alone})
}

// End notes the line on which a map or a list ends.
func (d *Document) End(v *option.Value, line int) { d.ends[v] = line }

// Reference returns the value that stands for a reference to name.
func Reference(name string, pos option.Position) *option.Value {
	return &option.Value{Kind: option.Invalid, Pos: pos, Text: name}
}

// ReferenceOf returns the name that a value refers to.
func ReferenceOf(v *option.Value) (name string, ok bool) {
	return v.Text, v.Kind == option.Invalid && v.List == nil
}

// Include returns the field that stands for the inclusion of a file.
func Include(path string, pos option.Position) option.Field {
	file := &option.Value{Kind: option.String, Pos: pos, Text: path}
	return option.Field{Key: "include", Pos: pos, Value: &option.Value{Kind: option.Invalid, Pos: pos, List: []*option.Value{file}}}
}

// IncludeOf returns the path of the file that a field includes.
func IncludeOf(f option.Field) (path string, ok bool) {
	in, ok := InclusionOf(f.Value)
	return in.Path, ok
}

// Splice puts the entries of other, and its comments, in the place of the field
// that includes it.
func (d *Document) Splice(m *option.Value, include *option.Value, other *Document) {
	i := slices.IndexFunc(m.Fields, func(f option.Field) bool { return f.Value == include })
	m.Fields = slices.Replace(m.Fields, i, i+1, other.Root.Fields...)
	maps.Copy(d.notes, other.notes)
}

// References returns the names that the document refers to.
func (d *Document) References() map[string]bool {
	names := make(map[string]bool)
	var walk func(v *option.Value)
	walk = func(v *option.Value) {
		if name, ok := ReferenceOf(v); ok {
			names[name] = true
		}
		for _, child := range children(v) {
			walk(child)
		}
	}
	walk(d.Root)
	return names
}

// Notes are the comments that belong to a value.
type Notes struct {
	Before []string // on lines of their own, before it
	Behind string   // on the line where it begins
	Inside []string // on lines of their own, behind the last of what it contains
}

// Notes returns the comments that belong to a value.
func (d *Document) Notes(v *option.Value) Notes {
	if n := d.notes[v]; n != nil {
		return *n
	}
	return Notes{}
}

// CommentLine writes a comment on a line of its own, the same in all syntaxes.
func CommentLine(text string) string { return strings.TrimSpace("# " + text) }

// Remark writes the comment behind a value, with a blank before it; without a comment
// it is empty.
func (d *Document) Remark(v *option.Value) string {
	if text := d.Notes(v).Behind; text != "" {
		return " # " + text
	}
	return ""
}

// of returns the notes of a value to be added to.
func (d *Document) of(v *option.Value) *Notes {
	if d.notes[v] == nil {
		d.notes[v] = new(Notes)
	}
	return d.notes[v]
}

// assign gives the comments inside v to what v contains, and returns those behind
// its end.
func (d *Document) assign(v *option.Value, comments []comment) []comment {
	inside := children(v)
	slices.SortStableFunc(inside, func(a, b *option.Value) int { return cmp.Compare(a.Pos.Line, b.Pos.Line) })
	for i, child := range inside {
		for len(comments) > 0 && comments[0].line < child.Pos.Line {
			n := d.of(child)
			n.Before = append(n.Before, comments[0].text)
			comments = comments[1:]
		}
		last := i+1 == len(inside) || inside[i+1].Pos.Line > child.Pos.Line
		if last && !d.continues(child) && len(comments) > 0 && comments[0].line == child.Pos.Line && !comments[0].alone {
			d.of(child).Behind = comments[0].text
			comments = comments[1:]
		}
		comments = d.assign(child, comments)
	}
	for len(comments) > 0 && comments[0].line < d.ends[v] {
		n := d.of(v)
		n.Inside = append(n.Inside, comments[0].text)
		comments = comments[1:]
	}
	return comments
}

// continues reports whether a value has its first element on the line where it
// begins and ends on another, so that a comment on that line is the element's.
func (d *Document) continues(v *option.Value) bool {
	if d.ends[v] <= v.Pos.Line {
		return false
	}
	return slices.ContainsFunc(children(v), func(child *option.Value) bool { return child.Pos.Line == v.Pos.Line })
}

// children returns the values directly inside v.
func children(v *option.Value) []*option.Value {
	switch v.Kind {
	case option.List:
		return slices.Clone(v.List)
	case option.Map:
		inside := make([]*option.Value, len(v.Fields))
		for i, f := range v.Fields {
			inside[i] = f.Value
		}
		return inside
	}
	return nil
}
