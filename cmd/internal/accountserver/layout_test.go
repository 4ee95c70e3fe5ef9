package accountserver

import (
	"path/filepath"
	"testing"
)

func TestLayoutHolds(t *testing.T) {
	const key = "ABJHLOVMPA4CI6R5KLNGOB4GSLNIY7IOUPAJC4YFNDLQVIOBYQGUWVLA"
	for _, c := range []struct {
		layout layout
		path   string
		want   bool
	}{
		{layout{}, key + ".jwt", true},
		{layout{}, "LA/" + key + ".jwt", false},
		{layout{}, key + ".jwt.123.new", false},
		{layout{}, "README.jwt", false},
		{layout{}, ".jwt", false},
		{layout{shard: true}, "LA/" + key + ".jwt", true},
		{layout{shard: true}, "XX/" + key + ".jwt", false},
		{layout{shard: true}, key + ".jwt", false},
		{layout{nsc: true}, "accounts/A B/A B.jwt", true},
		{layout{nsc: true}, "accounts/A/B.jwt", false},
		{layout{nsc: true}, "accounts/A/users/A.jwt", false},
		{layout{nsc: true}, "accounts/A.jwt", false},
		{layout{nsc: true}, key + ".jwt", false},
	} {
		c.layout.root = filepath.FromSlash("/store")
		if got := c.layout.isAccountFile(filepath.Join(c.layout.root, filepath.FromSlash(c.path))); got != c.want {
			t.Errorf("%+v holds %s: %t", c.layout, c.path, got)
		}
	}
}
