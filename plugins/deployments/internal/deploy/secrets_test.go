package deploy

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestRedactedElementsKeepTheirOwnSecrets(t *testing.T) {
	t.Parallel()
	const current = `{"peers":[{"name":"a","key":"A"},{"name":"b","key":"B"}],"pin":7,"id":1,"ID":2}`
	for given, want := range map[string]string{
		`{"peers":[{"name":"b","key":"?"}],"PIN":"?"}`:    `{"peers":[{"name":"b","key":"B"}],"PIN":7}`,
		`{"peers":[{"name":"b","key":"?"},{"name":"a"}]}`: `{"peers":[{"name":"b","key":"B"},{"name":"a"}]}`,
		`{"peers":[{"name":"c","key":"?"}]}`:              "",
		`{"ID":"?","id":"?"}`:                             `{"ID":2,"id":1}`,
		`{"peers":["?"]}`:                                 "",
		`{"other":"?"}`:                                   "",
	} {
		got, err := restoreSecrets(json.RawMessage(strings.ReplaceAll(given, "?", "[REDACTED]")), []byte(current))
		if strings.ReplaceAll(string(got), "\n", "") != want || (err != nil) != (want == "") {
			t.Errorf("%s becomes %s, %v", given, got, err)
		}
	}
}
