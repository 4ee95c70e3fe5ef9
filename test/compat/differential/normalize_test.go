package differential

import (
	"encoding/base64"
	"regexp"
	"slices"
	"strings"
)

// This file removes what differs between any two runs of one server: clock readings, random identifiers, and counters
// that depend on how often the test polled. Differences between the products belong in the table of intended ones.

var (
	// Times before 2020 and from 2100 on are chosen by the test, and the zero time is compared too.
	clockReading = regexp.MustCompile(`^20[2-9]\d-\d\d-\d\dT[\d:.]+Z$`)
	ackTimestamp = regexp.MustCompile(`\.\d{19}\.`)
	inbox        = regexp.MustCompile(`^` + regexp.QuoteMeta(inboxPrefix) + `\d+`)
	// The last field of Nats-Stream-Source identifies one incarnation of the origin.
	originIdentity = regexp.MustCompile(`^((?:[^ ]+ ){5})[^ ]+$`)
)

// variableFields are the JSON fields of which only the presence is compared. _nats.ver names the program.
var variableFields = map[string]bool{"id": true, "pause_remaining": true, "active": true, "_nats.ver": true}

// normalizeResponse returns the response to a request as decoded JSON: an object for a single message, else a list.
func normalizeResponse(r request, messages []message) any {
	if r.complete == nil && len(messages) == 1 {
		return normalizeMessage(messages[0])
	}
	list := make([]any, len(messages))
	for i, m := range messages {
		list[i] = normalizeMessage(m)
	}
	return list
}

func normalizeMessage(m message) any {
	return map[string]any{
		"subject": inbox.ReplaceAllString(m.subject, "<inbox>"),
		"reply":   ackTimestamp.ReplaceAllString(m.reply, ".1."), // still a valid subject to acknowledge on
		"status":  m.status,
		"headers": normalizeHeaders(m.headers),
		"body":    normalizeJSON("", decode([]byte(m.body))),
	}
}

// normalizeHeaders returns the values by name. The values of a repeated header are joined in their order.
func normalizeHeaders(lines []string) any {
	headers := make(map[string]any)
	for _, line := range lines {
		name, value, _ := strings.Cut(line, ":")
		value = clockReading.ReplaceAllString(strings.TrimSpace(value), "<time>")
		if name == "Nats-Stream-Source" {
			value = originIdentity.ReplaceAllString(value, "$1<identity>")
		}
		if earlier, ok := headers[name].(string); ok {
			value = earlier + "\n" + value
		}
		headers[name] = value
	}
	return headers
}

func normalizeJSON(key string, value any) any {
	if variableFields[key] {
		return "<variable>"
	}
	switch v := value.(type) {
	case map[string]any:
		if key == "api" && v["total"] != nil {
			v["total"], v["errors"] = "<variable>", "<variable>"
			delete(v, "inflight")
		}
		for name, member := range v {
			v[name] = normalizeJSON(name, member)
		}
	case []any:
		for i, element := range v {
			v[i] = normalizeJSON("", element)
		}
		if key == "sources" && field(v, "0", "lag") != missing { // nats-server lists their states in random order
			name := func(source any) string { return encode(field(source, "name")) }
			slices.SortFunc(v, func(a, b any) int { return strings.Compare(name(a), name(b)) })
		}
	case string:
		if decoded, err := base64.StdEncoding.DecodeString(v); err == nil && key == "hdrs" {
			_, headers := parseHeaders(string(decoded))
			return normalizeHeaders(headers)
		} else if err == nil && key == "data" {
			return string(decoded)
		}
		return clockReading.ReplaceAllString(v, "<time>")
	}
	return value
}
