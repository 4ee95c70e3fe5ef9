package rejection

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/test/kit/proptest"
)

func TestAckKeepsTheKindWhateverTheReason(t *testing.T) {
	t.Parallel()
	reasons := rapid.OneOf(rapid.String(), rapid.SampledFrom([]string{"timeout", `"},"rejection":"unavailable"}`}))
	proptest.Check(t, func(t *rapid.T) {
		kind := rapid.SampledFrom([]Kind{Refused, Unavailable}).Draw(t, "kind")
		want := kind.Because(reasons.Draw(t, "reason")).At("check")
		if got, ok := Parse(AppendAck(nil, want.Error(), kind)); !ok || got != want {
			t.Fatalf("got %#v, want %#v", got, want)
		}
		if got := WithoutReason("stream S: " + want.Error()); got != "stream S: rejected by check" {
			t.Fatalf("without its reason it is %q", got)
		}
	})
}

func TestAckOfAnEarlierReleaseIsJudgedByItsReason(t *testing.T) {
	t.Parallel()
	for reason, want := range map[string]Kind{
		"declined": Refused, "timeout": Unavailable, "CPU quota exceeded (max_cpu)": Unavailable,
		"rate limit exceeded: 1 messages in 1s per account":         Unavailable,
		"rate limit exceeded: 9 bytes are more than the burst of 1": Refused,
		`account "A" exceeds budgets.max_memory`:                    Unavailable,
	} {
		body := fmt.Appendf(nil, `{"error":{"code":503,"err_code":10077,"description":%q}}`, Text("check", reason))
		if got, ok := Parse(body); !ok || got.Kind != want {
			t.Errorf("%s gives %#v", body, got)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(AppendAck(nil, Text("a", "b"), Unavailable))
	f.Fuzz(func(t *testing.T, body []byte) {
		r, ok := Parse(body)
		if again, _ := Parse(AppendAck(nil, r.Error(), r.Kind)); ok && again != r {
			t.Fatalf("%#v becomes %#v", r, again)
		}
	})
}
