package accountserver

import (
	"encoding/base64"
	"encoding/json"
	"strings"
	"testing"
)

func encoded(text string) string { return base64.RawURLEncoding.EncodeToString([]byte(text)) }

func TestRender(t *testing.T) {
	inner := "x." + encoded(`{"iat":86400}`) + ".y"
	got, err := render(encoded(`{"typ":"JWT"}`) + "." + encoded(`{"iat":0,"name":"exp","nats":{"token":"`+inner+`","type":"a"},"exp":1}`) + ".sig")
	const want = `{
    "typ": "JWT"
}

{
    "iat": 0 (1970-01-01),
    "name": "exp",
    "nats": {
        "token": {
            "iat": 86400 (1970-01-02)
        },
        "type": "a"
    },
    "exp": 1 (1970-01-01)
}

sig
`
	if err != nil || got != want {
		t.Errorf("%v\n%s", err, got)
	}
}

func FuzzRender(f *testing.F) {
	f.Add("e30.e30.x")
	f.Add(encoded(`{}`) + "." + encoded(`{"iat":99999999999999999999,"token":"a.b.c"}`) + ".x")
	f.Add("..")
	f.Fuzz(func(t *testing.T, text string) {
		got, err := render(text)
		parts := strings.Split(text, ".")
		if err != nil {
			return
		}
		if header, err := base64.RawURLEncoding.DecodeString(parts[0]); len(parts) != 3 || err != nil || !json.Valid(header) {
			t.Errorf("%q is no JWT, and is rendered as %q", text, got)
		}
		if !strings.HasSuffix(got, "\n\n"+parts[2]+"\n") {
			t.Errorf("the signature of %q is not in %q", text, got)
		}
	})
}
