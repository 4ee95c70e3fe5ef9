package transformcheck

import (
	"strings"
	"testing"
)

func TestKindsWithoutModuleGetAWarningIfAModuleIsConfigured(t *testing.T) {
	t.Parallel()
	for kinds, warns := range map[string]bool{
		"kinds: [STANDARD, WEBSOCKET, MQTT, MQTT_WS]": true,
		"kinds: websocket": true,
		"kinds: [STANDARD, MQTT], except_kinds: MQTT": true,
		"kinds: [STANDARD, MODULE]":                   false,
		"kinds: MQTT":                                 false,
		"except_kinds: LEAFNODE":                      false,
		"kinds: STANDARD, except_kinds: module":       false,
	} {
		lines := Warnings(load(t, "subjects: a, "+kinds, `modules { httpapi { listen: 8080 } }`))
		if strings.Contains(strings.Join(lines, "\n"), "lacks MODULE") != warns {
			t.Errorf("%s: got %q", kinds, lines)
		}
		if lines := Warnings(load(t, "subjects: a, "+kinds, "")); len(lines) > 0 {
			t.Errorf("%s, without a module: got %q", kinds, lines)
		}
	}
}
