package monitor

import (
	"strings"
	"testing"
)

func TestIndexShowsNameAndBasePathAsText(t *testing.T) {
	t.Parallel()
	page := indexPage(`<b>&%s`, `./a "b"?&`)
	for _, want := range []string{
		"<title>&lt;b&gt;&amp;%s</title>",
		"<ul>\n<li><a href=\"./a%20%22b%22%3F&amp;/varz\">varz</a></li>\n",
		"metrics</a></li>\n</ul>",
	} {
		if !strings.Contains(page, want) {
			t.Errorf("the page lacks %q:\n%s", want, page)
		}
	}
}
