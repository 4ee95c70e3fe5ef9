package jsrights_test

import (
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/core/account/jsrights"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/test/kit/proptest"
)

var held = jsrights.New([]auth.Right{
	{Kind: auth.Streams, Name: "S", Access: auth.Read},
	{Kind: auth.Streams, Name: "T/C", Access: auth.Consume},
	{Kind: auth.KV, Name: "*", Access: auth.Write},
}, auth.Holder{ID: "me", Domain: "hub"})

// checkSubject checks what must hold for any subject that a client sends.
func checkSubject(t rapid.TB, name string) {
	allowed, isComplete := held.Judge(name)
	if !allowed {
		return
	}
	if !slices.ContainsFunc(held.Patterns(), func(pattern string) bool { return subject.Matches(pattern, name) }) {
		t.Fatalf("no pattern matches %q", name)
	}
	if jsrights.Needed(name, "hub") == "" {
		t.Fatalf("no right is named for %q", name)
	}
	marked := string(held.Marked(name, false))
	if _, isCompleteNow := held.Judge(marked); !isCompleteNow || isComplete != (marked == name) {
		t.Fatalf("%q becomes %q", name, marked)
	}
	if isComplete || strings.Contains(name, "/$") {
		return
	}
	if plain, isMarked := jsrights.Unmark(marked); !isMarked || plain != name {
		t.Fatalf("%q stands for %q, want %q", marked, plain, name)
	}
}

// checkToken checks that no text from a client can take the owner's mark out of a request.
func checkToken(t rapid.TB, token string) {
	name, limits := jsrights.CutLimits(token + "/$own=me")
	isRefused := strings.Contains(name, "/")
	if !isRefused && limits.Owner != "me" && !strings.HasSuffix(limits.Owner, "+me") {
		t.Fatalf("%q gives %q and %+v", token, name, limits)
	}
	if _, again := jsrights.CutLimits(jsrights.OwnersToken("C", limits.Owner)); again.Owner != limits.Owner {
		t.Fatalf("the owner %q becomes %q", limits.Owner, again.Owner)
	}
}

func TestMarksCompleteAnAllowedSubjectAndCannotBeShed(t *testing.T) {
	t.Parallel()
	oneOf := func(t *rapid.T, texts ...string) string { return rapid.SampledFrom(texts).Draw(t, "part") }
	proptest.Check(t, func(t *rapid.T) {
		token := oneOf(t, "C", "D", "")
		for range rapid.IntRange(0, 2).Draw(t, "marks") {
			token += oneOf(t, "/$own=me", "/$own=you", "/$own=", "/$own=a+b", "/$named", "/$keep", "/$", "/")
		}
		checkToken(t, token)
		checkSubject(t, oneOf(t, "$JS.API.", "$JS.hub.API.", "$JS.far.API.", "$JS.", "")+
			oneOf(t, "CONSUMER.CREATE.", "CONSUMER.INFO.", "CONSUMER.MSG.NEXT.", "DIRECT.GET.", "ACK.", "$KV.")+
			oneOf(t, "S", "T", "KV_b", "$MQTT_sess")+oneOf(t, "", "."+token)+oneOf(t, "", ".x", ".1.1.1.1.1"))
	})
}

func FuzzSubject(f *testing.F) {
	f.Add("$JS.API.CONSUMER.CREATE.S")
	f.Add("$JS.hub.API.CONSUMER.CREATE.T.C/$keep.a.>")
	f.Add("$JS.ACK._.hash.S.C/$own=you.1.1.1.1.1")
	f.Fuzz(func(t *testing.T, name string) {
		checkSubject(t, name)
		checkToken(t, name)
	})
}

func TestRightsHoldOnlyInTheAccountsDomain(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]bool{
		"$JS.hub.API.STREAM.INFO.S": true, "$JS.hub.API.$KV.b.k": true,
		"$JS.far.API.STREAM.INFO.S": false, "$JS.far.API.$KV.b.k": false, "STREAM.INFO.S": false, "INFO": false,
		"$JS.API.$KV.b.k": false, "$JS.hub.API.$JS.FC.S.C.x": false,
	} {
		if allowed, _ := held.Judge(name); allowed != want {
			t.Errorf("%s is allowed: %t", name, allowed)
		}
	}
}

func TestOnlyTheNameOfAConsumerCanBeMarked(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{
		"$JS.far.API.CONSUMER.INFO.S.C/$own=x": "$JS.far.API.CONSUMER.INFO.S.C",
		"$JS.API.CONSUMER.CREATE.S./$keep":     "$JS.API.CONSUMER.CREATE.S",
		"$JS.ACK.API.C/$own=x.1.1.1.1.1":       "$JS.ACK.API.C.1.1.1.1.1",
		"$JS.API.CONSUMER.CREATE.S.C.a/$keep":  "",
		"$JS.API.CONSUMER.INFO.S.C/$other":     "",
		"$JS.hub.API.$KV.b.k/$keep":            "",
		"orders.a/$keep":                       "",
	} {
		if plain, isMarked := jsrights.Unmark(name); isMarked != (want != "") || isMarked && plain != want {
			t.Errorf("%s stands for %s, and is marked: %t", name, plain, isMarked)
		}
	}
}

func TestJudgingAGetOrAPutAllocatesNothing(t *testing.T) { //nolint:paralleltest // it counts all allocations
	allocations := testing.AllocsPerRun(100, func() {
		for _, name := range []string{"$JS.API.DIRECT.GET.KV_b.$KV.b.k", "$KV.b.k"} {
			allowed, _ := held.Judge(name)
			if !allowed || jsrights.IsMarked(name) || !jsrights.IsReplyInbox("_INBOX.abcdefghijklmnopqrst12.x") {
				t.Fatalf("%s is refused", name)
			}
		}
	})
	if allocations > 0 {
		t.Errorf("got %v allocations", allocations)
	}
}
