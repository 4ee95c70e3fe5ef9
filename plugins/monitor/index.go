package monitor

import (
	"html/template"
	"net/http"
	"sync"

	"github.com/trellismq/trellis/core/broker"
)

// listed are the pages that the index links to.
var listed = []string{
	"varz", "jsz", "connz", "accountz", "accstatz", "subsz", "routez", "leafz", "gatewayz", "raftz", "ipqueuesz", "transformz", "pluginz", "healthz",
	"streamz", "consumerz", "storez", "stacksz", "debug/vars", "metrics",
}

var indexPage = sync.OnceValue(func() *template.Template {
	return template.Must(template.New("index").Parse(indexSource))
})

const indexSource = `<!DOCTYPE html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>{{.Name}}</title>
<style>body { font: 16px/1.6 system-ui, sans-serif; margin: 3em auto; max-width: 40em; padding: 0 1em } ul { columns: 2; list-style: none; padding: 0 }</style>
</head>
<body>
<h1>{{.Name}}</h1>
<p>v{{.Version}}</p>
<p><a href="{{.Base}}/console/"><strong>Console</strong></a>: live traffic, connections, streams and plugins</p>
<ul>
{{- range .Pages}}
<li><a href="{{$.Base}}/{{.}}">{{.}}</a></li>
{{- end}}
</ul>
<p><a href="https://docs.nats.io/running-a-nats-service/nats_admin/monitoring">Help</a></p>
</body>
</html>
`

// index serves the page that links to the others, which lie below base.
func (m *Monitor) index(base string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		m.requests.add("/")
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		// The reader may be gone.
		_ = indexPage().Execute(w, map[string]any{
			"Name": m.source.Broker.Name(), "Version": broker.NATSVersion, "Base": base, "Pages": listed,
		})
	})
}
