package docs

import (
	"reflect"
	"strings"
	"testing"
)

// A block is a fenced or indented part of a document.
type block struct {
	language string // the first word after the fence
	line     int    // of the fence, or the first indented one
	above    string // the last line before it that is not blank
	text     string
}

const indentation = "    "

// split separates a Markdown text into its blocks and what is outside of them.
func split(text string) (prose string, blocks []block) {
	lines := strings.Split(text, "\n")
	var outside strings.Builder
	above := ""
	for i := 0; i < len(lines); i++ {
		line := strings.TrimSpace(lines[i])
		b := block{line: i + 1, above: above}
		switch info, isFence := strings.CutPrefix(line, "```"); {
		case isFence:
			b.language, _, _ = strings.Cut(info, " ")
			for i++; i < len(lines) && !strings.HasPrefix(strings.TrimSpace(lines[i]), "```"); i++ {
				b.text += lines[i] + "\n"
			}
		case strings.HasPrefix(lines[i], indentation) && i > 0 && lines[i-1] == "":
			for ; i < len(lines) && (lines[i] == "" || strings.HasPrefix(lines[i], indentation)); i++ {
				b.text += lines[i] + "\n"
			}
			i--
			outside.WriteString(b.text) // it may be a paragraph of a nested list
		default:
			outside.WriteString(lines[i] + "\n")
			if line != "" {
				above = line
			}
			continue
		}
		blocks = append(blocks, b)
		above = ""
	}
	return outside.String(), blocks
}

func TestBlocksAreFoundWithTheLineAboveThem(t *testing.T) {
	t.Parallel()
	_, got := split("One\n\n```nats a.conf\na: 1\n```\n```\nb: 2\n```\nTwo\n\n    c: 3\nThree\n    continued\n")
	want := []block{{"nats", 3, "One", "a: 1\n"}, {"", 6, "", "b: 2\n"}, {"", 11, "Two", "    c: 3\n"}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v", got)
	}
}
