package configured

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/option"
)

// The keys whose values are subjects. In a mapping, the keys are too.
var (
	permissionKeys = []string{"publish", "pub", "subscribe", "sub", "allow", "deny"}
	mappingKeys    = []string{"mappings", "maps"}
	subjectKeys    = slices.Concat(permissionKeys, []string{
		"authorize", "import", "export", "subjects", "subject", "except", "emit", "rejects_to", "stream", "service",
		"to", "filter_subject", "filter_subjects", "dest", "destination",
		"deny_imports", "deny_import", "deny_exports", "deny_export",
	})
)

// TopicWarning returns a warning with the right form if a subject looks like an MQTT topic filter, and otherwise "".
func TopicWarning(entry string) string {
	meant := meantSubjects(entry)
	if meant == "" {
		return ""
	}
	return fmt.Sprintf("%.256q looks like an MQTT topic filter, but is read as a subject. Write %.600s.", entry, meant)
}

// meantSubjects returns the quoted subjects of an entry that looks like a topic filter, and otherwise "".
func meantSubjects(entry string) string {
	if !strings.ContainsAny(entry, "/+#") {
		return ""
	}
	hasWildcard := func(levels []string) bool { return slices.Contains(levels, "+") || slices.Contains(levels, "#") }
	levels, tokens := strings.Split(entry, "/"), strings.Split(entry, ".")
	isEscaped := strings.Contains(entry, "//") || strings.Contains(entry, "/%20")
	switch {
	case hasWildcard(levels): // cars/+/trip
	case len(levels) == 1 && hasWildcard(tokens): // cars.+.trip
		levels = tokens
	case len(levels) > 1 && len(tokens) == 1 && !isEscaped: // cars/7/trip
	default:
		return ""
	}
	filter := strings.NewReplacer("*", "+", ">", "#").Replace(strings.Join(levels, "/"))
	subjects, _ := auth.TopicSubjects(filter) // there are none if it is no valid filter either
	for i, subject := range subjects {
		subjects[i] = strconv.Quote(subject)
	}
	return strings.Join(subjects, " and ")
}

// topicsAsSubjects finds the MQTT filters in the place of subjects. They are valid, but match no device's message.
func topicsAsSubjects(o *config.Options) []Weakness {
	if o.Written == nil { // there is no file
		return nil
	}
	return topicsBelow(o.Written.Written())
}

func topicsBelow(block *option.Value) (found []Weakness) {
	for _, field := range fieldsOf(block) {
		switch key := strings.ToLower(field.Key); {
		case key == "config": // a plugin's own keys can mean anything, and hold secrets
			found = append(found, topicsBelow(member(field.Value, "rules"))...)
			found = append(found, topicsBelow(member(field.Value, "users"))...)
			continue
		case key == "env", key == "headers", key == "storage", strings.HasSuffix(key, "metadata"):
			continue
		case slices.Contains(mappingKeys, key):
			for _, mapping := range field.Value.Fields {
				found = append(found, topicsIn(key, &option.Value{Pos: mapping.Pos, Text: mapping.Key})...)
				found = append(found, topicsIn(key, mapping.Value)...)
			}
		case key == "allow_topics", key == "deny_topics":
			found = append(found, mistakenTopics(key, field.Value)...)
		case slices.Contains(subjectKeys, key):
			found = append(found, topicsIn(key, field.Value)...)
		}
		found = append(found, topicsBelow(field.Value)...)
	}
	return found
}

// topicsIn checks a subject, or a list of them.
func topicsIn(key string, value *option.Value) (found []Weakness) {
	for _, entry := range append([]*option.Value{value}, value.List...) {
		meant := meantSubjects(entry.Text)
		if meant == "" {
			continue
		}
		advice := "Write " + meant + "."
		if slices.Contains(permissionKeys, key) {
			advice += " A user's permissions also take filters, in allow_topics and deny_topics."
		}
		if strings.Contains(entry.Text, "{{") && slices.Contains(permissionKeys, key) { // a subject may keep it as text
			advice = "Move it to allow_topics or deny_topics, with / between its levels."
		}
		found = append(found, Weakness{
			Pos: entry.Pos, Name: fmt.Sprintf("%q in %s", entry.Text, key), Advice: advice,
			Summary: "looks like an MQTT topic filter, but is read as a subject",
		})
	}
	return found
}

// mistakenTopics finds the filters that look like a subject, or like a pattern of Mosquitto.
func mistakenTopics(key string, value *option.Value) (found []Weakness) {
	for _, entry := range append([]*option.Value{value}, value.List...) {
		levels := strings.Split(entry.Text, "/")
		w := Weakness{Pos: entry.Pos, Name: fmt.Sprintf("%q in %s", entry.Text, key)}
		switch {
		case slices.Contains(levels, "%u"), slices.Contains(levels, "%c"):
			w.Summary = "has a placeholder of Mosquitto, which is taken literally"
			w.Advice = "Write {{user()}} for %u, and {{client_id()}} for %c."
		case len(levels) == 1 && strings.Contains(entry.Text, "."):
			w.Summary = "looks like a subject, but is read as a topic of one level"
			w.Advice = "Put / between its levels."
		default:
			continue
		}
		found = append(found, w)
	}
	return found
}
