package deployments

import (
	"fmt"
	"slices"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
)

// topicWarnings returns a line for each subject of a deployed transform that looks like an MQTT topic filter.
func topicWarnings(t *config.Transform) (lines []string) {
	for _, entry := range slices.Concat(t.Subjects, t.Except, t.Emit) {
		if warning := configured.TopicWarning(entry); warning != "" {
			lines = append(lines, fmt.Sprintf("transform %q: %s", t.Name, warning))
		}
	}
	return lines
}
