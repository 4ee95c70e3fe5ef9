package webhooks

import (
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"golang.org/x/net/http/httpguts"
	"pgregory.net/rapid"

	"github.com/trellismq/trellis/test/kit/proptest"
)

func TestRetryAfterIsReadAsSecondsOrAsADate(t *testing.T) {
	t.Parallel()
	now := time.Unix(1_800_000_000, 0).UTC()
	proptest.Check(t, func(t *rapid.T) {
		seconds := rapid.IntRange(-10, 10_000).Draw(t, "seconds")
		wait := time.Duration(seconds) * time.Second
		for _, text := range []string{strconv.Itoa(seconds), now.Add(wait).Format(http.TimeFormat)} {
			if got, want := parseRetryAfter(text, now), min(max(wait, 0), time.Hour); got != want {
				t.Fatalf("%q is read as %v, want %v", text, got, want)
			}
		}
	})
}

func FuzzRetryAfter(f *testing.F) {
	f.Add("18446744073709551615")
	f.Add("Fri, 31 Dec 9999 23:59:59 GMT")
	f.Fuzz(func(t *testing.T, text string) {
		if got := parseRetryAfter(text, time.Unix(0, 0)); got < 0 || got > time.Hour {
			t.Errorf("%q is read as %v", text, got)
		}
	})
}

func FuzzAnyMessageCanBeSent(f *testing.F) {
	f.Add("a\x01", "Content-Type", "text/\x00")
	f.Add("a", "é (x)", "b\r\nHost: c")
	f.Add("a", "Host", "b")
	f.Fuzz(func(t *testing.T, subject, name, value string) {
		h := event{Msg: &nats.Msg{Subject: subject, Header: nats.Header{name: {value}}}, id: "id"}.header()
		for key, values := range h {
			isOwn := key == "Content-Type" || key == idHeader || strings.HasPrefix(key, "Nats-")
			if !isOwn || !httpguts.ValidHeaderFieldName(key) || !httpguts.ValidHeaderFieldValue(values[0]) {
				t.Errorf("got the header %q: %q", key, values)
			}
		}
		r := http.Request{Method: http.MethodPost, URL: &url.URL{Host: "a"}, Header: h}
		if err := r.Write(io.Discard); err != nil {
			t.Error(err)
		}
	})
}
