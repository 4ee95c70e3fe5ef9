package configured

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/option"
)

// The keys whose values are subjects. In a mapping, the keys are too.
var (
	permissionKeys = []string{"publish", "pub", "subscribe", "sub", "allow", "deny"}
	denyKeys       = []string{"deny", "deny_imports", "deny_import", "deny_exports", "deny_export"}
	mappingKeys    = []string{"mappings", "maps"}
	subjectKeys    = slices.Concat(permissionKeys, []string{
		"authorize", "import", "export", "subjects", "subject", "except", "emit", "rejects_to", "stream", "service",
		"to", "filter_subject", "filter_subjects", "dest", "destination",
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

// FilterSubjects returns the subjects of an entry that looks like a topic filter, and otherwise nil. hasWildcard says
// that a level of the entry is a wildcard, of MQTT or of NATS.
func FilterSubjects(entry string) (subjects []string, hasWildcard bool) {
	if !strings.ContainsAny(entry, "/+#") {
		return nil, false
	}
	isWild := func(levels []string) bool { return slices.Contains(levels, "+") || slices.Contains(levels, "#") }
	levels, tokens := strings.Split(entry, "/"), strings.Split(entry, ".")
	isEscaped := strings.Contains(entry, "//") || strings.Contains(entry, "/%20")
	switch {
	case isWild(levels): // cars/+/trip
	case len(levels) == 1 && isWild(tokens): // cars.+.trip
		levels = tokens
	case len(levels) > 1 && len(tokens) == 1 && !isEscaped: // cars/7/trip
	default:
		return nil, false
	}
	filter := strings.NewReplacer("*", "+", ">", "#").Replace(strings.Join(levels, "/"))
	subjects, _ = auth.TopicSubjects(filter) // there are none if it is no valid filter either
	return subjects, isWild(strings.Split(filter, "/"))
}

// meantSubjects returns the quoted subjects of an entry that looks like a topic filter, and otherwise "".
func meantSubjects(entry string) string {
	subjects, _ := FilterSubjects(entry)
	for i, subject := range subjects {
		subjects[i] = strconv.Quote(subject)
	}
	return strings.Join(subjects, " and ")
}

// topicsAsSubjects finds the MQTT filters in the place of subjects. They match no device's message.
func topicsAsSubjects(o *config.Options) []Weakness {
	if o.Written == nil { // there is no file
		return nil
	}
	return topicsBelow(o, o.Written.Written())
}

func topicsBelow(o *config.Options, block *option.Value) (found []Weakness) {
	for _, field := range fieldsOf(block) {
		switch key := strings.ToLower(field.Key); {
		case key == "config": // a plugin's own keys can mean anything, and hold secrets
			found = append(found, topicsBelow(o, member(field.Value, "rules"))...)
			found = append(found, topicsBelow(o, member(field.Value, "users"))...)
			found = append(found, topicsBelow(o, member(field.Value, "permissions"))...)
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
		case slices.Contains(denyKeys, key):
			found = append(found, voidDenials(o, key, field.Value)...)
		case slices.Contains(subjectKeys, key):
			found = append(found, topicsIn(key, field.Value)...)
		}
		found = append(found, topicsBelow(o, field.Value)...)
	}
	return found
}

// voidDenials finds the topic filters in a list of denied subjects. An entry without a wildcard may be meant as a
// subject if the server has no MQTT port. So may any entry of a list that also denies the subjects of that filter.
func voidDenials(o *config.Options, key string, value *option.Value) (found []Weakness) {
	entries := append([]*option.Value{value}, value.List...)
	for _, entry := range entries {
		subjects, hasWildcard := FilterSubjects(entry.Text)
		isMissing := func(meant string) bool {
			covers := func(other *option.Value) bool { return other.Text != "" && subject.SubsetOf(meant, other.Text) }
			return !slices.ContainsFunc(entries, covers)
		}
		if !slices.ContainsFunc(subjects, isMissing) {
			continue
		}
		for _, w := range topicsIn(key, &option.Value{Pos: entry.Pos, Text: entry.Text}) {
			w.IsRefused = hasWildcard || MQTT(o)
			w.Summary += ", so it denies no topic"
			if !hasWildcard {
				w.Advice += " If it is meant as a subject, list both."
			}
			found = append(found, w)
		}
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
			w.IsRefused = key == "deny_topics"
		case len(levels) == 1 && strings.Contains(entry.Text, "."):
			w.Summary = "looks like a subject, but is read as a topic of one level"
			w.Advice = "Put / between its levels."
			if key == "deny_topics" && strings.ContainsAny(entry.Text, "*>") {
				w.Advice, w.IsRefused = "Move it to deny.", true
			}
		default:
			continue
		}
		found = append(found, w)
	}
	return found
}
