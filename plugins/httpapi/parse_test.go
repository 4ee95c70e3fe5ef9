package httpapi

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"pgregory.net/rapid"

	"github.com/trellismq/trellis/test/kit/proptest"
)

// checkInput passes text to everything that parses a part of a request or a message.
func checkInput(t rapid.TB, text string) {
	if origin := normalOrigin(text); origin != "" && strings.Count(origin, "/") != 2 {
		t.Errorf("%q is the origin %q", text, origin)
	}
	if validPattern(text) && strings.ContainsAny(text, " \t\r\n") {
		t.Errorf("%q is a valid subject", text)
	}
	if !strings.HasPrefix(text, routePrefix(text)) {
		t.Errorf("%q has the route %q", text, routePrefix(text))
	}
	if len(parseTags([]string{text})) == 0 {
		t.Errorf("the precondition %q is ignored", text)
	}
	who, err := credentialsOf(&http.Request{Header: http.Header{"Authorization": {"Bearer " + text}}})
	if (err == nil) == (who == credentials{}) {
		t.Errorf("the token %q gives %+v, %v", text, who, err)
	}
	if kind, _, _ := strings.Cut(inertType(text), ";"); kind != octetStream && kind != "text/plain" {
		if !strings.HasSuffix(kind, "json") {
			t.Errorf("%q is served as %q", text, kind)
		}
	}
	isContinued(text)
	checkHeaderInput(t, text)

	line := encode(eventOf(&nats.Msg{Subject: text, Data: []byte(text), Header: nats.Header{text: {text}}}))
	var e event
	err = json.Unmarshal(line, &e)
	payload := []byte(e.Data)
	if e.Encoding == "base64" {
		payload, err = base64.StdEncoding.DecodeString(e.Data)
	}
	if err != nil || string(payload) != text || strings.ContainsAny(string(line[:len(line)-1]), "\r\n") {
		t.Errorf("%q becomes the event %q, %v", text, line, err)
	}
}

func checkHeaderInput(t rapid.TB, text string) {
	for _, pattern := range []string{"ce-*", "X-Hub-*", "ce-ID"} {
		if name := spell(pattern, text); name != "" && !strings.EqualFold(name, text) && isToken(text) {
			t.Errorf("%q spells %q as %q", pattern, text, name)
		}
	}
	r := &http.Request{Header: http.Header{"Referer": {text}, "Content-Encoding": {text}}}
	if origin := refererOrigin(r); origin != "" && strings.Count(origin, "/") != 2 {
		t.Errorf("the Referer %q has the origin %q", text, origin)
	}
	if coding := contentCoding(r.Header); !strings.Contains(text, coding) || strings.Contains(coding, ",") {
		t.Errorf("%q has the coding %q", text, coding)
	}
	quoted := `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(text) + `"`
	if key := unquoteKey(quoted); key != text && text == strings.Trim(text, " \t") {
		t.Errorf("%q is the key %q", quoted, key)
	}
	if key := unquoteKey(text); key != text && !strings.HasPrefix(text, `"`) {
		t.Errorf("%q is the key %q", text, key)
	}
	if err := checkPull([]byte(text)); err != nil && !strings.ContainsAny(text, "0123456789") {
		t.Errorf("the pull request %q: %v", text, err)
	}
}

var samples = []string{
	"https://a.example:443/", "/v1/kv/b/k", `W/"1", "2"`, "text/html", "application/x+json; a=b", "a.*.>", "\xff\r\n", " ",
	"$JS.ACK.s.c.1.2.3.4.05", "Ce-Id", "identity, gzip", `{"batch":2}`, `"a\"b\\"`,
}

func TestAnyInputIsParsedSafely(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		parts := rapid.SliceOfN(rapid.OneOf(rapid.SampledFrom(samples), rapid.String()), 0, 3).Draw(t, "parts")
		checkInput(t, strings.Join(parts, ""))
	})
}

func FuzzInput(f *testing.F) {
	for _, sample := range samples {
		f.Add(sample)
	}
	f.Fuzz(func(t *testing.T, text string) { checkInput(t, text) })
}

func TestListedRevisionsMatch(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		listed := rapid.SliceOfN(rapid.Uint64Range(1, 9), 1, 4).Draw(t, "listed")
		var tags []string
		for _, revision := range listed {
			form := rapid.SampledFrom([]string{`"%s"`, ` W/"%s" `, "%s"}).Draw(t, "form")
			tags = append(tags, fmt.Sprintf(form, strconv.FormatUint(revision, 10)))
		}
		e := entry{revision: rapid.Uint64Range(1, 9).Draw(t, "revision"), exists: true}
		if lists(parseTags([]string{strings.Join(tags, ",")}), e) != slices.Contains(listed, e.revision) {
			t.Errorf("%q and the revision %d", tags, e.revision)
		}
	})
}
