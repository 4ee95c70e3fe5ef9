package deployment

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strings"

	"github.com/trellismq/trellis/core/config/conf"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/option/suggest"
	"github.com/trellismq/trellis/sdk/textfile"
)

// configOption holds the driver's settings.
const configOption = "config"

// members are the members of a block, each as JSON. A nil one is sent as null, which resets it.
type members map[string]json.RawMessage

// add sets a member, unless it already has another value.
func (m members) add(name string, value json.RawMessage) error {
	if earlier, found := m[name]; found && !bytes.Equal(earlier, value) {
		return fmt.Errorf("%q has two values; give it once, and write a list as NAME=[a,b]", name)
	}
	m[name] = value
	return nil
}

// parseList joins the values of a repeated flag. Each is a comma-separated list, or a JSON array for items with commas.
func parseList(texts []string) ([]string, error) {
	list := []string{}
	for _, text := range texts {
		var items []string
		if strings.HasPrefix(strings.TrimSpace(text), "[") {
			encoded, err := parseLiteral(text)
			if err != nil || json.Unmarshal(encoded, &items) != nil {
				return nil, fmt.Errorf("%q is not a list of strings", text)
			}
			list = append(list, items...)
			continue
		}
		for item := range strings.SplitSeq(text, ",") {
			item = strings.TrimSpace(item)
			if item == "" {
				return nil, fmt.Errorf("%q has an empty item; --unset resets an option", text)
			}
			list = append(list, item)
		}
	}
	return list, nil
}

// parseMembers joins the values of a repeated flag. Each is a block, or comma-separated NAME=VALUE pairs in which a
// bare NAME means true. A later flag overrides a member of an earlier one.
func parseMembers(texts []string, table *option.Table) (members, error) {
	all := members{}
	for _, text := range texts {
		if strings.HasPrefix(strings.TrimSpace(text), "{") {
			block, err := parseBlock(text)
			if err != nil {
				return nil, err
			}
			maps.Copy(all, block)
			continue
		}
		pairs := members{}
		for _, pair := range splitPairs(text) {
			name, value, hasValue := strings.Cut(pair, "=")
			member := table.Lookup(strings.TrimSpace(name))
			switch {
			case member == nil:
				return nil, fmt.Errorf("unknown member %q%s", name, suggest.Hint(name, table.Names()...))
			case !hasValue && member.Type != option.TypeSwitch:
				return nil, fmt.Errorf("%s needs a value, as in %[1]s=VALUE", member.Name)
			case !hasValue:
				value = "true"
			}
			encoded, err := parseValue(strings.TrimSpace(value), member)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", member.Name, err)
			}
			if err := pairs.add(member.Name, encoded); err != nil {
				return nil, err
			}
		}
		maps.Copy(all, pairs)
	}
	return all, nil
}

// splitPairs splits at the commas that are outside brackets, braces and double quotes.
func splitPairs(text string) []string {
	var pairs []string
	var start, depth int
	quoted := false
	for at := 0; at < len(text); at++ {
		switch c := text[at]; {
		case quoted && c == '\\':
			at++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '[' || c == '{':
			depth++
		case c == ']' || c == '}':
			depth--
		case c == ',' && depth == 0:
			pairs = append(pairs, text[start:at])
			start = at + 1
		}
	}
	return append(pairs, text[start:])
}

// parseValue converts the text of one option. What is not a JSON value, a list or a block is a string, such as 16MB.
func parseValue(text string, o *option.Option) (json.RawMessage, error) {
	structured := strings.HasPrefix(text, "[") || strings.HasPrefix(text, "{")
	textual := o.Type == option.TypeText || isList(o) && !structured && !strings.HasPrefix(text, `"`)
	if textual || !structured && !json.Valid([]byte(text)) {
		return json.Marshal(text)
	}
	return parseLiteral(text)
}

// parseConfig converts a block, or the one in the file that @FILE names.
func parseConfig(text string) (json.RawMessage, error) {
	if path, found := strings.CutPrefix(text, "@"); found {
		file, err := textfile.Read(path)
		if err != nil {
			return nil, err
		}
		text = string(file)
	}
	if _, err := parseBlock(text); err != nil {
		return nil, err
	}
	return parseLiteral(text) // which keeps the order of the members
}

func parseBlock(text string) (members, error) {
	if !strings.HasPrefix(strings.TrimSpace(text), "{") {
		return nil, errors.New("expected a JSON object")
	}
	encoded, err := parseLiteral(text)
	if err != nil {
		return nil, err
	}
	var block members
	err = json.Unmarshal(encoded, &block)
	return block, err
}

// parseLiteral converts JSON, or else a value in the syntax of the configuration file.
func parseLiteral(text string) (json.RawMessage, error) {
	var encoded json.RawMessage
	jsonErr := json.Unmarshal([]byte(text), &encoded)
	if jsonErr == nil {
		return encoded, nil
	}
	file, err := conf.Parse("", []byte("value: "+strings.TrimSpace(text)+"\n"), nil, nil)
	if err != nil || len(file.Fields) != 1 {
		return nil, fmt.Errorf("invalid JSON: %w", jsonErr)
	}
	return option.WriteJSON(file.Fields[0].Value).Text, nil
}
