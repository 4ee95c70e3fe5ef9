package transformcheck

import (
	"fmt"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/sdk/transform"
)

// MQTTWarnings returns one line if MQTT stores originals despite a mask at the given hooks. mqtt may be nil.
func MQTTWarnings(mqtt *config.MQTT, name string, masks transform.Hooks) []string {
	if mqtt == nil || mqtt.Port == 0 {
		return nil
	}
	if masks&transform.OnPublish != 0 || masks&transform.OnIngest == 0 {
		return nil
	}
	const format = "transform %q: MQTT's stored copies of messages keep the original; " +
		"if it is a mask, run it on publish"
	return []string{fmt.Sprintf(format, name)}
}
