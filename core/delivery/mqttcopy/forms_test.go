package mqttcopy

import (
	"testing"
	"time"
)

func TestOnlyAnotherFormOfARecentMessageIsARepetition(t *testing.T) {
	t.Parallel()
	var forms Forms
	now := time.Unix(1, 0)
	block := []byte(pubStart + "1\r\nNmqtt-RFlags:3\r\n\r\n")
	for i, step := range []struct {
		wait       time.Duration
		name, body string
		repeated   bool
	}{
		{0, "a", "1", false}, {0, "a", "1", false}, {0, Messages + "a", "1", true}, {0, Retained + "a", "1", true},
		{0, Messages + "a", "2", false}, {0, Messages + "b", "1", false},
		{generationTime, Messages + "a", "1", true}, {0, Messages + "a", "1", false},
		{generationTime, "a", "1", false}, {2 * generationTime, Messages + "a", "1", false},
	} {
		now = now.Add(step.wait)
		got := forms.Count([]byte(step.name), block, []byte(step.body), now)
		if got != step.repeated {
			t.Errorf("step %d, %v: got %t", i, step, got)
		}
	}
	if forms.Count([]byte("a"), nil, []byte("1"), now) {
		t.Error("a message of a NATS client is taken for a form of an MQTT message")
	}
}

func TestEqualMessageWithAnotherQoSIsNoRepetition(t *testing.T) {
	t.Parallel()
	var forms Forms
	for i, step := range []struct {
		name, field string
		repeated    bool
	}{
		{Messages + "a", "Nmqtt-Pub:1", false}, {Messages + "a", "Nmqtt-Pub:13", false},
		{"a", "Nmqtt-Pub:0", false}, {Retained + "a", "Nmqtt-RFlags:1", true},
		{Retained + "a", "Nmqtt-RFlags:5", false}, {Messages + "a", "Nmqtt-Pub:2", true},
		{Retained + "a", "Nmqtt-RFlags:-3", true}, {Retained + "a", "Nmqtt-RFlags:b", true},
	} {
		block := []byte("NATS/1.0\r\n" + step.field + "\r\n\r\n")
		if got := forms.Count([]byte(step.name), block, nil, time.Unix(1, 0)); got != step.repeated {
			t.Errorf("step %d, %v: got %t", i, step, got)
		}
	}
}
