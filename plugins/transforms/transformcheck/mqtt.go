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
	const format = "transform %q: MQTT's stored copies of %s keep the original; if it is a mask, %s"
	onPublish := masks&transform.OnPublish != 0
	switch {
	case onPublish && !mqtt.RejectQoS2Publish:
		return []string{fmt.Sprintf(format, name, "QoS 2 messages", "set reject_qos2_publish")}
	case !onPublish && masks&transform.OnIngest != 0:
		return []string{fmt.Sprintf(format, name, "messages", "run it on publish, with reject_qos2_publish")}
	}
	return nil
}
