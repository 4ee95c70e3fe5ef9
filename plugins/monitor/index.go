package monitor

import (
	"fmt"
	"html"
	"net/http"
	"net/url"
	"strings"

	"github.com/trellismq/trellis/core/broker"
)

// listed are the pages that the index links to.
var listed = []string{
	"varz", "jsz", "connz", "accountz", "accstatz", "subsz", "routez", "leafz", "gatewayz", "raftz", "ipqueuesz",
	"transformz", "pluginz", "healthz",
	"streamz", "consumerz", "transferz", "storez", "stacksz", "debug/vars", "metrics",
}

// indexFormat takes the server's name, its version, the base path and the list of links, all escaped. It is no
// html/template, because that calls methods by name, and so makes the linker keep every method of the program.
const indexFormat = `<!DOCTYPE html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>%[1]s</title>
<style>body { font: 16px/1.6 system-ui, sans-serif; margin: 3em auto; max-width: 40em; padding: 0 1em } ` +
	`ul { columns: 2; list-style: none; padding: 0 }</style>
</head>
<body>
<h1>%[1]s</h1>
<p>v%[2]s</p>
<p><a href="%[3]s/console/"><strong>Console</strong></a>: live traffic, connections, streams and plugins</p>
<ul>
%[4]s</ul>
<p><a href="https://docs.nats.io/running-a-nats-service/nats_admin/monitoring">Help</a></p>
</body>
</html>
`

// index serves the page that links to the endpoints below base.
func (m *Monitor) index(base string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		m.requests.add("/")
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		_, _ = fmt.Fprint(w, indexPage(m.source.Broker.Name(), base)) // the client may have disconnected
	})
}

func indexPage(name, base string) string {
	base = html.EscapeString((&url.URL{Path: base}).EscapedPath())
	var links strings.Builder
	for _, page := range listed {
		fmt.Fprintf(&links, "<li><a href=\"%s/%s\">%[2]s</a></li>\n", base, page)
	}
	return fmt.Sprintf(indexFormat, html.EscapeString(name), broker.NATSVersion, base, &links)
}
