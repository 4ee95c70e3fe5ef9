package s3

import (
	"fmt"
	"regexp"
	"strings"
)

var (
	// headerLine and settingLine match the lines that the SDK understands, without their indentation.
	headerLine  = regexp.MustCompile(`^\[([^#;]*)\]\s*(?:[#;].*)?$`)
	settingLine = regexp.MustCompile(`^([^=:]+?)\s*[=:]\s*(.*)$`)
	// commentOrQuote finds a comment after a value, and skips what only looks like one.
	commentOrQuote = regexp.MustCompile(`"[^"]*"|'[^']*'|(?:^|\s)[#;].*`)
	// commandEscaper hides the characters of a command that the SDK would take for a value's quotes or for a comment.
	commandEscaper = strings.NewReplacer("%", "%25", `"`, "%22", "'", "%27", "#", "%23", ";", "%3B")
)

// prepareForSDK returns the text of a shared file with each credential_process on one line and escaped, and without
// quotes in headers. It refuses what the SDK would silently skip, since the next source of credentials would be another
// identity. Its errors quote no line, which may hold a secret.
func prepareForSDK(text string) (string, error) {
	lines := strings.Split(text, "\n")
	isInSection := false
	for i, line := range lines {
		content := strings.TrimSpace(line)
		header, setting := headerLine.FindStringSubmatch(content), settingLine.FindStringSubmatch(content)
		switch {
		case strings.Contains(content, "\r"):
			return "", fmt.Errorf("line %d ends with CR alone: save the file with LF or CRLF", i+1)
		case isBlankOrComment(content):
		case header != nil && strings.TrimSpace(header[1]) == "DEFAULT":
			return "", fmt.Errorf("line %d: [DEFAULT] is not supported: put its settings into each profile", i+1)
		case header != nil && strings.ContainsAny(header[1], `"'`): // the AWS CLI quotes a name with a space
			isInSection = true
			lines[i] = "[" + strings.Join(splitWords(header[1]), " ") + "]"
		case header != nil:
			isInSection = true
		case !isInSection || setting == nil && indentation(line) == 0:
			return "", fmt.Errorf("line %d is neither a section, a setting in a section nor a comment", i+1)
		case setting != nil && strings.EqualFold(setting[1], processKey):
			joinCommand(lines[i:], setting[2])
		case setting != nil && setting[2] == "" && indentation(line) > 0: // the SDK would nest the next ones in it
			return "", fmt.Errorf("line %d is an indented setting without a value", i+1)
		}
	}
	return strings.Join(lines, "\n"), nil
}

// joinCommand escapes the command in the first of the lines, which begins with value. It moves the lines that continue
// the command there too: those after a backslash, and those that are indented further.
func joinCommand(lines []string, value string) {
	command := withoutComment(value)
	for i, line := range lines[1:] {
		content := strings.TrimSpace(line)
		if isBlankOrComment(content) {
			continue
		}
		start, hasBackslash := strings.CutSuffix(command, `\`)
		if hasBackslash && !headerLine.MatchString(content) {
			command = start + withoutComment(content)
		} else if indentation(line) > indentation(lines[0]) {
			command += " " + withoutComment(content)
		} else {
			break
		}
		lines[1+i] = ""
	}
	if escaped := commandEscaper.Replace(command); escaped != withoutComment(value) {
		lines[0] = lines[0][:indentation(lines[0])] + processKey + " = " + escaped
	}
}

func isBlankOrComment(content string) bool {
	return content == "" || content[0] == '#' || content[0] == ';'
}

func indentation(line string) int { return len(line) - len(strings.TrimLeft(line, " \t")) }

func withoutComment(value string) string {
	return strings.TrimSpace(commentOrQuote.ReplaceAllStringFunc(value, func(found string) string {
		if found[0] == '"' || found[0] == '\'' {
			return found
		}
		return ""
	}))
}
