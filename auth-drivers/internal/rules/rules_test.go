package rules

import (
	"net/url"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/test/kit/proptest"
)

var noon = time.Date(2030, 1, 1, 12, 0, 0, 0, time.UTC)

func read(t *testing.T, rules string) (List[string], error) {
	t.Helper()
	o := Option(option.Text("group"), "claim")
	settings, err := conformance.Settings(t, option.NewTable(o), `{"rules": `+rules+`}`)
	if err != nil {
		return nil, err
	}
	return o.Get(settings), nil
}

func admit(t *testing.T, rules string, id auth.Identity, values map[string][]string) auth.Verdict {
	t.Helper()
	list, err := read(t, rules)
	if err != nil {
		t.Fatal(err)
	}
	return list.Admit(&auth.Attempt{}, noon, User[string]{
		Identity: id,
		Meets:    func(group string) bool { return group == "" || slices.Contains(values["groups"], group) },
		Values:   func(name string) []string { return values[name] },
	})
}

func TestFirstMatchingRuleApplies(t *testing.T) {
	t.Parallel()
	const rules = `[{"group": "a", "account": "A"}, {"group": "b", "account": "B"}]`
	if v := admit(t, rules, auth.Identity{}, map[string][]string{"groups": {"b", "a"}}); v.Identity.Account != "A" {
		t.Errorf("account %q", v.Identity.Account)
	}
	if v := admit(t, rules, auth.Identity{}, map[string][]string{"groups": {"c"}}); v.Outcome != auth.Reject {
		t.Errorf("without a matching rule: %v", v.Outcome)
	}
}

func TestEarlierOfCredentialAndTimeRangeEndsTheConnection(t *testing.T) {
	t.Parallel()
	const rules = `[{"times": [{"start": "08:00:00", "end": "18:00:00"}], "times_location": "UTC"}]`
	for lifetime, want := range map[time.Duration]time.Duration{time.Hour: time.Hour, 9 * time.Hour: 6 * time.Hour} {
		got := admit(t, rules, auth.Identity{Expires: noon.Add(lifetime)}, nil).Identity.Expires
		if got.Sub(noon) != want {
			t.Errorf("a credential valid for %v ends at %v", lifetime, got)
		}
	}
}

func TestPlaceholdersExpandInEveryList(t *testing.T) {
	t.Parallel()
	v := admit(t, `[{"permissions": {"allow_responses": true, "publish": {"deny": "{{claim(t)}}.x"},
		"subscribe": {"allow": ["a", "{{claim(t)}}.> q-{{user()}}"]}}}]`,
		auth.Identity{User: "jo.doe_1"}, map[string][]string{"t": {"$JS", "_INBOX"}})
	want := &auth.Permissions{
		Publish:   auth.Subjects{Allow: []string{}, Deny: []string{"%24JS.x", "%5FINBOX.x"}},
		Subscribe: auth.Subjects{Allow: []string{"a", "%24JS.> q-jo%2Edoe_1", "%5FINBOX.> q-jo%2Edoe_1"}},
		Responses: &auth.Responses{Max: 1, Expires: auth.DefaultResponseExpires},
	}
	if !reflect.DeepEqual(v.Identity.Permissions, want) {
		t.Errorf("got %+v", v.Identity.Permissions)
	}
}

func TestPlaceholdersExpandInTheNamesOfRights(t *testing.T) {
	t.Parallel()
	v := admit(t, `[{"permissions": {"streams": {"{{claim(https://a.b/t)}}/{{user()}}": "consume"}}}]`,
		auth.Identity{User: "jo/doe"}, map[string][]string{"https://a.b/t": {"ORDERS", "*"}})
	want := []auth.Right{
		{Kind: auth.Streams, Name: "ORDERS/jo%2Fdoe", Access: auth.Consume},
		{Kind: auth.Streams, Name: "%2A/jo%2Fdoe", Access: auth.Consume},
	}
	if p := v.Identity.Permissions; !slices.Equal(p.Rights, want) || p.Validate() != nil {
		t.Errorf("got %+v", p)
	}
}

func TestAccountTakesExactlyOneValue(t *testing.T) {
	t.Parallel()
	const rules = `[{"account": "c-{{claim(org)}}"}]`
	if v := admit(t, rules, auth.Identity{}, map[string][]string{"org": {"a.b"}}); v.Identity.Account != "c-a%2Eb" {
		t.Errorf("account %q", v.Identity.Account)
	}
	for _, values := range [][]string{nil, {""}, {"a", "b"}} {
		if v := admit(t, rules, auth.Identity{}, map[string][]string{"org": values}); v.Outcome != auth.Reject {
			t.Errorf("with %q: %v", values, v.Outcome)
		}
	}
	if list, _ := read(t, rules); !slices.Equal(list.Names(), []string{"org"}) {
		t.Errorf("the provider is asked for %q", list.Names())
	}
}

func TestMissingEmptyOrTooManyValuesRefuseTheLogin(t *testing.T) {
	t.Parallel()
	for _, values := range [][]string{nil, {""}, {"a", ""}, slices.Repeat([]string{"a"}, 33)} {
		for _, list := range []string{"allow", "deny"} {
			v := admit(t, `[{"permissions": {"publish": {"`+list+`": "{{claim(t)}}.{{claim(t)}}"}}}, {}]`,
				auth.Identity{}, map[string][]string{"t": values})
			if v.Outcome != auth.Reject {
				t.Errorf("%s with %q: %v", list, values, v.Outcome)
			}
		}
	}
}

func TestInvalidRulesAreExplained(t *testing.T) {
	t.Parallel()
	publish := func(subject string) string { return `[{"permissions": {"publish": "` + subject + `"}}]` }
	for rules, want := range map[string]string{
		`[]`:                               "at least one rule",
		`[{"gruop": "a"}]`:                 "unknown field",
		`[{"account": "{{user()}}"}]`:      "fixed text",
		publish("a.{{user}}"):              "expected {{user()}} or {{claim(NAME)}}",
		publish("a.{{claim()}}"):           "unknown placeholder",
		publish("a.{{user()"):              "{{ without }}",
		publish("a.{user()}}"):             "}} without {{",
		publish("{{user()}}-{{claim(a)}}"): "only one placeholder",
	} {
		if _, err := read(t, rules); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", rules, err, want)
		}
	}
}

// checkExpansion requires that a value changes neither the tokens nor the wildcards of a subject.
func checkExpansion(t interface{ Fatalf(string, ...any) }, subject, value string) {
	parsed, err := parsePattern(subject, "claim")
	if err != nil || value == "" {
		return
	}
	expand := func(value string) string {
		subjects, err := parsed.expand(value, func(string) []string { return []string{value} }, 1)
		if err != nil {
			t.Fatalf("%q with %q: %v", subject, value, err)
		}
		return subjects[0]
	}
	got, plain := expand(value), expand("x")
	for _, special := range []string{".", "*", ">", "$", " ", "\t", "\r", "\n"} {
		if strings.Count(got, special) != strings.Count(plain, special) {
			t.Fatalf("%q with %q gives %q", subject, value, got)
		}
	}
	if decoded, err := url.PathUnescape(auth.SubjectToken(value)); err != nil || decoded != value {
		t.Fatalf("%q is encoded as %q", value, auth.SubjectToken(value))
	}
}

func TestValuesNeverWidenASubject(t *testing.T) {
	t.Parallel()
	parts := rapid.SampledFrom([]string{"a", ".", "*", ">", " ", "\n", "%2E", "$", "é", "{{user()}}", "{{claim(a.b)}}"})
	proptest.Check(t, func(t *rapid.T) {
		checkExpansion(t, strings.Join(rapid.SliceOf(parts).Draw(t, "subject"), ""),
			strings.Join(rapid.SliceOf(parts).Draw(t, "value"), ""))
	})
}

func FuzzTemplate(f *testing.F) {
	f.Add("a.{{user()}}.> {{claim(q)}}", "*.> x")
	f.Fuzz(func(t *testing.T, subject, value string) { checkExpansion(t, subject, value) })
}

func TestTopicsTakeClaimsAsOneLevelAndLeaveTheClientIDToTheServer(t *testing.T) {
	t.Parallel()
	const rules = `[{"permissions": {"publish": {"allow_topics": "{{claim(a/b)}}/{{client_id()}}/#"}}}]`
	v := admit(t, rules, auth.Identity{User: "ann"}, map[string][]string{"a/b": {"x:1", "y.z"}})
	want := []string{"x:1/{{client_id()}}/#", "y.z/{{client_id()}}/#"}
	if got := v.Identity.Permissions.Publish.AllowTopics; !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
	for _, value := range []string{"", "+", "#", "*", "a/b", "$JS", "{{client_id()}}"} {
		v := admit(t, rules, auth.Identity{User: "ann"}, map[string][]string{"a/b": {value}})
		if v.Outcome != auth.Reject {
			t.Errorf("the claim %q: %v", value, v.Outcome)
		}
	}
}
