package deploy

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/trellismq/trellis/plugins/deployments/api"
)

func TestExceptKindsIsStoredAsEarlierReleasesReadIt(t *testing.T) {
	t.Parallel()
	const clients = `{"kinds":["STANDARD","WEBSOCKET","MQTT","MQTT_WS","IN_PROCESS","MODULE"]}`
	for given, want := range map[string]string{
		`{"Except_Kinds": ["leafnode", "LEAFNODE_WS"]}`:         clients,
		`{"kinds": ["MQTT", "MODULE"], "except_kinds": "MQTT"}`: `{"kinds":["MODULE"]}`,
		`{"kinds": null, "except_kinds": null}`:                 `{}`,
		`{"except_kinds": []}`:                                  `{}`,
		`{}`:                                                    `{"kinds":"STANDARD"}`,
		`{"except_kinds": null}`:                                "unset that option",
		`{"except_kinds": "HTTP"}`:                              "unknown connection type",
		`{"kinds": "MQTT", "except_kinds": "MQTT"}`:             "would never run",
	} {
		var options api.Options
		if err := json.Unmarshal([]byte(given), &options); err != nil {
			t.Fatal(err)
		}
		merged, err := mergeOptions(api.Options{"kinds": json.RawMessage(`"STANDARD"`)}, options)
		got, _ := json.Marshal(merged)
		if err != nil {
			got = []byte(err.Error())
		}
		if !strings.Contains(string(got), want) {
			t.Errorf("%s: got %s, want %s", given, got, want)
		}
	}
}
