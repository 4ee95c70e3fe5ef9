package rowstore

import (
	"os"
	"runtime"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/sdk/storage/claim"
	"github.com/trellismq/trellis/test/kit/proptest"
)

func TestAHolderIsReadAsItWasWritten(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		want := newHolder(claim.Claim{
			Role: claim.Role(rapid.IntRange(0, 4).Draw(t, "role")), Key: rapid.String().Draw(t, "key"),
		})
		want.pid = rapid.IntRange(1, 1<<29).Draw(t, "pid")
		want.machine = rapid.StringMatching(`[ -~]{0,64}`).Draw(t, "machine")
		if got, ok := parseHolder(want.String()); !ok || got != want {
			t.Fatalf("%s is read as %+v", want, got)
		}
	})
}

func FuzzParseHolder(f *testing.F) {
	f.Add("process 7 on db (ABC234)")
	f.Add("process 7 on db (ABC234) pids=0a key=")
	f.Add("process 7 on\nelsewhere")
	f.Fuzz(func(t *testing.T, text string) {
		if h, ok := parseHolder(text); ok && h.String() != text {
			t.Errorf("%q is written as %q", text, h)
		}
		if name := holderName(text); strings.Contains(name, "\n") {
			t.Errorf("its name is %q", name)
		}
	})
}

func TestOnlyProofMakesAHolderGiveWayAtOnce(t *testing.T) {
	t.Parallel()
	keyless, keyed := newHolder(claim.Claim{Role: claim.Server}), newHolder(claim.Claim{Role: claim.Server, Key: "a"})
	if keyless.hasKey("") || keyless.hasKey("a") || keyed.hasKey("b") || !keyed.hasKey("a") {
		t.Error("keys are compared wrongly")
	}
	other := keyless
	other.pid = os.Getpid()
	if keyless.seesEnded(other) {
		t.Error("this process has ended")
	}
	other.pid = 1<<29 - 1 // above any system's limit
	if keyless.seesEnded(other) != (runtime.GOOS == "linux") {
		t.Error("an ended process is not recognised")
	}
	other.pids = digest("another machine")
	if keyless.seesEnded(other) {
		t.Error("a process of another machine has ended")
	}
}
