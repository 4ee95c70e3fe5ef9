package rights_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/core/delivery/rights"
	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/sdk/auth"
)

func TestRequestForAConsumerIsFoundUnderAnyPrefix(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{
		"$JS.API.CONSUMER.CREATE.S.C.a.b":      "$JS.API.STREAM.CREATE.* $JS.API.STREAM.UPDATE.S",
		"imported.CONSUMER.DURABLE.CREATE.S.C": "imported.STREAM.CREATE.* imported.STREAM.UPDATE.S",
		"$JS.API.CONSUMER.INFO.S.C":            "",
	} {
		got := ""
		if rights.IsConsumerRequest([]byte(name)) {
			got = strings.Join(rights.RepublishRequests([]byte(name)), " ")
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}

func TestRightsThatDoNotFitShrinkToThoseOfTheRequest(t *testing.T) {
	t.Parallel()
	granted := rights.Of(auth.Subjects{Allow: []string{"push", "dead", strings.Repeat("x", 200)}})
	body := fmt.Appendf(nil, `{"config":{"deliver_subject":"push","metadata":{%q:"dead"}}}`, metakey.DeadLetter)
	for limit, keepsAll := range map[int64]bool{-1: true, 1000: true, 200: false} {
		got := rights.Read(granted.AddTo([]byte("$JS.API.CONSUMER.CREATE.S"), nil, body, limit))
		if !got.Covers("push") || !got.Covers("dead") || got.Covers("other") {
			t.Errorf("within %d bytes: got %s", limit, got)
		}
		if got.Covers(strings.Repeat("x", 200)) != keepsAll {
			t.Errorf("within %d bytes: got %s", limit, got)
		}
	}
}
