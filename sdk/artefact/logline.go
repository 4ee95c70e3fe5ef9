package artefact

import (
	"encoding/json"
	"log/slog"
	"maps"
	"slices"
)

// LogLine parses a JSON log line from a plugin, in the format of log/slog or hclog. ok is false for any other line.
func LogLine(line string) (message string, level slog.Level, attributes []any, ok bool) {
	var entry map[string]any
	if json.Unmarshal([]byte(line), &entry) != nil {
		return "", 0, nil, false
	}
	take := func(names ...string) string {
		var text string
		for _, name := range names {
			if value, is := entry[name].(string); is {
				text = value
				delete(entry, name)
			}
		}
		return text
	}
	message = take("msg", "@message", "message")
	if message == "" {
		return "", 0, nil, false
	}
	if err := level.UnmarshalText([]byte(take("level", "@level"))); err != nil {
		level = slog.LevelInfo
	}
	take("time", "@timestamp", "@module")
	for _, key := range slices.Sorted(maps.Keys(entry)) {
		attributes = append(attributes, key, entry[key])
	}
	return message, level, attributes, true
}
