package top

import (
	"io"
	"testing"
)

func TestSize(t *testing.T) {
	for n, want := range map[int64]string{
		0: "0", 1023: "1023", 1024: "1.0K", 1536: "1.5K", 1 << 20: "1.0M", 5 << 30: "5.0G", 1 << 40: "1.0T", 1 << 60: "1048576.0T",
	} {
		if got := (&view{}).size(n); got != want {
			t.Errorf("%d: got %s, want %s", n, got, want)
		}
	}
	if got := (&view{raw: true}).size(1 << 20); got != "1048576" {
		t.Errorf("plain: got %s", got)
	}
}

func TestBaseURL(t *testing.T) {
	for _, test := range []struct {
		host      string
		port, tls int
		want      string
		isRefused bool
	}{
		{"localhost", 8222, 0, "http://localhost:8222", false},
		{"localhost", 8222, 8223, "https://localhost:8223", false},
		{"::1", 8222, 0, "http://[::1]:8222", false},
		{"[::1]", 8222, 0, "http://[::1]:8222", false},
		{"https://example.org/nats/", 8222, 0, "https://example.org/nats", false},
		{"localhost", 0, 0, "", true},
		{"localhost", 8222, -1, "", true},
		{"http://[::1", 8222, 0, "", true},
	} {
		got, err := baseURL(test.host, test.port, test.tls)
		if got != test.want || (err != nil) != test.isRefused {
			t.Errorf("%s %d %d: got %s, %v", test.host, test.port, test.tls, got, err)
		}
	}
}

// Every key, also one in the middle of an answer, leaves a panel that can be drawn.
func FuzzPanel(f *testing.F) {
	f.Add("osubs\rn12\rs?xbdq")
	f.Add("o\x7f\x1bn\x08-\r")
	f.Fuzz(func(t *testing.T, keys string) {
		p := &panel{query: query{sort: "cid", limit: 1024}}
		for i := range len(keys) {
			if p.press(keys[i]) == quit {
				break
			}
			if p.query.limit < 1 {
				t.Fatalf("the limit is %d", p.query.limit)
			}
			if err := p.view.write(io.Discard, new(snapshot), p.query); err != nil {
				t.Fatal(err)
			}
			_ = p.line()
		}
	})
}
