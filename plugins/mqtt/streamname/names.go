package streamname

// The streams of each account.
const (
	Sessions = "$MQTT_sess"
	Messages = "$MQTT_msgs"
	Held     = "$MQTT_qos2in"
	Out      = "$MQTT_out"
	Retained = "$MQTT_rmsgs"
)

// HoldsState reports whether a stream holds what clients need to connect and subscribe, and not their backlog.
func HoldsState(stream string) bool {
	return stream == Sessions || stream == Held || stream == Out || stream == Retained
}
