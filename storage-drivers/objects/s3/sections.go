package s3

import (
	"fmt"
	"maps"
	"regexp"
	"strings"
)

// sections is a parsed configuration or credentials file, in its order.
type sections []section

type section struct {
	header   string
	settings profile
}

// inheritedSection has the defaults of all other sections. It is not the profile "default".
const inheritedSection = "DEFAULT"

var (
	lineEnd     = regexp.MustCompile(`\r\n?|\n`)
	headerLine  = regexp.MustCompile(`^\[(.+?)\](?:[^\]]*$|\s*[#;])`)
	settingLine = regexp.MustCompile(`^([^=:]+?)\s*[=:]\s*(.*)$`)
	// commentOrQuote finds a comment after a value, and skips what only looks like one.
	commentOrQuote = regexp.MustCompile(`"[^"]*"|'[^']*'|\s[#;].*`)
)

// parseSections reads the format of botocore, which is that of Python's configparser: a line that is indented further
// than the setting before it continues that setting's value. Like the AWS SDK for Go, it also accepts comments after
// values, repeated sections and keys, and uneven indentation.
func parseSections(text string) (sections, error) {
	var p sectionParser
	for i, line := range lineEnd.Split(text, -1) {
		if !p.read(line) { // the error does not quote the line, which may hold a secret
			return nil, fmt.Errorf("line %d is neither a section, a setting in a section nor a comment", i+1)
		}
	}
	return p.all, nil
}

type sectionParser struct {
	all         sections
	settings    profile // of the last section
	key         string  // of the section's last setting; empty before the first
	indentation int     // of that setting
}

// read reports whether a line is valid.
func (p *sectionParser) read(line string) bool {
	content := strings.TrimSpace(line)
	if content == "" || content[0] == '#' || content[0] == ';' {
		return true
	}
	indentation := strings.Index(line, content)
	header, setting := headerLine.FindStringSubmatch(content), settingLine.FindStringSubmatch(content)
	last := p.settings[p.key]
	isIndented := p.key != "" && indentation > p.indentation
	isNested := (last == "" || last[0] == '\n') && header == nil
	isText := header == nil && setting == nil
	switch {
	case p.key == processKey && strings.HasSuffix(last, `\`) && header == nil:
		p.settings[p.key] = strings.TrimSuffix(last, `\`) + withoutComment(content)
	case isIndented && (p.key == processKey || isNested || isText):
		p.settings[p.key] = last + "\n" + withoutComment(content)
	case header != nil:
		p.settings = make(profile)
		p.key = ""
		p.all = append(p.all, section{header[1], p.settings})
	case setting != nil && p.settings != nil:
		p.key = strings.ToLower(setting[1])
		p.indentation = indentation
		p.settings[p.key] = withoutComment(" " + setting[2])
	default:
		return false
	}
	return true
}

func withoutComment(value string) string {
	return strings.TrimSpace(commentOrQuote.ReplaceAllStringFunc(value, func(found string) string {
		if found[0] == '"' || found[0] == '\'' {
			return found
		}
		return ""
	}))
}

// get returns the settings of a section, or nil if there is none. Spaces and quotes in its header do not count.
func (all sections) get(header string) profile {
	own := all.merge(header)
	if own == nil {
		return nil
	}
	p := make(profile)
	maps.Copy(p, all.merge(inheritedSection))
	maps.Copy(p, own)
	for key, value := range p {
		if key != processKey {
			p[key] = unquote(strings.TrimSpace(value))
		}
	}
	return p
}

// merge returns the settings of all sections with a header, or nil if there is none.
func (all sections) merge(header string) (p profile) {
	for _, s := range all {
		if s.header != header && strings.Join(splitWords(s.header), " ") != header {
			continue
		}
		if p == nil {
			p = make(profile)
		}
		maps.Copy(p, s.settings)
	}
	return p
}

// nestedValue returns a setting that is indented below another one, whose value is given.
func nestedValue(value, key string) string {
	for line := range strings.SplitSeq(value, "\n") {
		if setting := settingLine.FindStringSubmatch(line); setting != nil && setting[1] == key {
			return setting[2]
		}
	}
	return ""
}
