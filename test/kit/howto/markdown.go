package howto

import (
	"regexp"
	"strings"
)

// A section is the text from a Markdown heading to the next heading.
type section struct {
	title   string
	entries []*entry
	links   []string // targets that have an anchor
}

// An entry is a file or a command.
type entry struct {
	line   int
	name   string   // of a file; empty for a command
	text   string   // the file's content, or the command line
	output []string // the lines shown after a command
}

var (
	heading     = regexp.MustCompile(`^#+ (.+)$`)
	link        = regexp.MustCompile(`\]\(([^()\s:]*#[^()\s]+)\)`)
	notInAnchor = regexp.MustCompile(`[^a-z0-9 _-]`)
)

// anchor returns the fragment by which links address the section.
func (s *section) anchor() string {
	return strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(s.title), ""), " ", "-")
}

// parse splits a page into sections. The first holds what precedes the first heading.
func parse(page string) []*section {
	current := new(section)
	all := []*section{current}
	lines := strings.Split(strings.ReplaceAll(strings.TrimPrefix(page, "\ufeff"), "\r\n", "\n"), "\n")
	for i := 0; i < len(lines); i++ {
		if mark, fenced := strings.CutPrefix(lines[i], "```"); fenced {
			first := i + 1
			for i++; i < len(lines) && !strings.HasPrefix(lines[i], "```"); {
				i++
			}
			current.entries = append(current.entries, parseBlock(mark, first, lines[first:i])...)
		} else if match := heading.FindStringSubmatch(lines[i]); match != nil {
			current = &section{title: match[1]}
			all = append(all, current)
		} else {
			for _, match := range link.FindAllStringSubmatch(lines[i], -1) {
				current.links = append(current.links, match[1])
			}
		}
	}
	return all
}

// parseBlock returns the entries of a fenced block that opens in line fence. A backslash continues a command.
func parseBlock(mark string, fence int, lines []string) []*entry {
	if _, name, _ := strings.Cut(mark, " "); name != "" {
		return []*entry{{line: fence, name: name, text: strings.Join(lines, "\n") + "\n"}}
	}
	if mark != "console" {
		return nil
	}
	var commands []*entry
	var last *entry
	for i, line := range lines {
		switch command, prompted := strings.CutPrefix(line, "$ "); {
		case prompted:
			last = &entry{line: fence + 1 + i, text: command}
			commands = append(commands, last)
		case last == nil:
		case strings.HasSuffix(last.text, `\`):
			last.text += "\n" + line
		case line != "..." && line != "":
			last.output = append(last.output, line)
		}
	}
	return commands
}

// missingLine returns the first of the shown lines that the output lacks, or "". They must appear in order; other
// lines may come between them, and "..." matches any text within a line.
func missingLine(shown []string, output string) string {
	for _, line := range shown {
		pattern := strings.ReplaceAll(regexp.QuoteMeta(line), `\.\.\.`, `.*`)
		at := regexp.MustCompile(`(?m)^` + pattern + `\r?$`).FindStringIndex(output)
		if at == nil {
			return line
		}
		output = output[at[1]:]
	}
	return ""
}
