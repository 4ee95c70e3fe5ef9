package consumer

import (
	"encoding/json"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/core/delivery/forward"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/rejection"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/intake"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/test/kit/proptest"
)

// The permissions of a forward's creator are checked against the pattern alone.
func checkPatternCoversCopy(t rapid.TB, filter, to, name string) {
	d, err := forward.Compile([]string{filter}, to)
	if err != nil || !subject.ValidPublish(name) {
		return
	}
	pattern := forward.Pattern(to)
	if mapped, ok := d.Map([]byte(name)); !subject.ValidSubscription(pattern) || ok && !subject.Matches(pattern, mapped) {
		t.Fatalf("%q to %q maps %q to %q, outside %q", filter, to, name, mapped, pattern)
	}
}

func TestForwardStaysWithinItsPattern(t *testing.T) {
	t.Parallel()
	tokens := rapid.SampledFrom([]string{
		"a", "*", "$1", "$+2", "$KV", "{{}}", "{{ wildcard(2) }}", "{{split(1,-)}}", "{{partition(3,1)}}",
		"{{SliceFromLeft(1,1)}}", "{{left(1,2)}}", "{{splitFromRight(2,1)}}",
	})
	proptest.Check(t, func(t *rapid.T) {
		to := strings.Join(rapid.SliceOfN(tokens, 1, 4).Draw(t, "tokens"), ".")
		name := rapid.StringMatching(`s\.[ab-]{1,4}\.[ab-]{1,4}`).Draw(t, "name")
		checkPatternCoversCopy(t, "s.*.*", to, name)
		checkPatternCoversCopy(t, "*.*.>", to+".>", name)
	})
}

func FuzzForwardDestination(f *testing.F) {
	f.Add("s.*.>", "t.{{split(1,-)}}.$1.>", "s.a-b.c")
	f.Fuzz(func(t *testing.T, filter, to, name string) { checkPatternCoversCopy(t, filter, to, name) })
}

func TestOnlyAPublishAckWithoutAnErrorConfirmsACopy(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		members := map[string]any{"stream": "S", "seq": 1, "duplicate": true, "error": api.ErrStreamSealed}
		for _, name := range []string{"stream", "seq", "duplicate", "error"} {
			if rapid.Bool().Draw(t, "without "+name) {
				delete(members, name)
			}
		}
		body, _ := json.Marshal(members)
		confirms := members["stream"] != nil && members["seq"] != nil && members["error"] == nil
		if err := parseCopyResponse(nil, body); (err == nil) != confirms || isPermanent(err) {
			t.Fatalf("%s gives %v", body, err)
		}
	})
}

func FuzzCopyResponse(f *testing.F) {
	f.Add([]byte("NATS/1.0 413 large\r\n\r\n"), []byte(`{"error":{"description":"rejected by a: b"}}`))
	f.Add([]byte{}, []byte(`{"stream":"S","seq":1}`))
	f.Fuzz(func(t *testing.T, block, body []byte) {
		if parseCopyResponse(block, body) == nil && !json.Valid(body) {
			t.Fatalf("%q confirms a copy", body)
		}
	})
}

func TestStoreLimitsMatchTheErrorsAndNoRejection(t *testing.T) {
	t.Parallel()
	for limit, err := range map[api.StoreLimit]error{
		api.LimitMessages: engine.ErrMaxMessages, api.LimitBytes: engine.ErrMaxBytes,
		api.LimitPerSubject: engine.ErrMaxPerSubject, api.LimitMappedSubject: intake.ErrLongSubject,
		api.LimitStoreSpace: storage.ErrFull, api.LimitStoreRecord: storage.ErrTooLarge,
	} {
		quoted := rejection.Refused.Because(err.Error()).At("check")
		if !api.Exceeds(wire.PublishError(err), limit) || api.Exceeds(wire.PublishError(quoted), limit) {
			t.Errorf("%q does not tell %q from %q", limit, err, quoted)
		}
	}
}
