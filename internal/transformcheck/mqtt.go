package transformcheck

import (
	"fmt"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/sdk/transform"
)

// MQTTWarnings returns a line for each way in which MQTT stores a message before a mask at the given hooks has run.
// Such a message must survive a restart, but is not published yet. mqtt may be nil.
func MQTTWarnings(mqtt *config.MQTT, name string, masks transform.Hooks) (lines []string) {
	if mqtt == nil || mqtt.Port == 0 {
		return nil
	}
	const format = "transform %q cannot keep data out of the store in MQTT's %s"
	if masks&(transform.OnPublish|transform.OnIngest) != 0 && !mqtt.RejectQoS2Publish {
		lines = append(lines, fmt.Sprintf(format, name,
			"QoS 2 messages, which are stored before they are published; if it is a mask, set reject_qos2_publish"))
	}
	if masks&transform.OnIngest != 0 && masks&transform.OnPublish == 0 {
		lines = append(lines, fmt.Sprintf(format, name,
			"delayed wills, which are stored before ingest; if it is a mask, run it on publish"))
	}
	return lines
}
