package monitor

import (
	"net/http"
	"path"
)

// endpoint is one monitoring endpoint.
type endpoint struct {
	path string
	// counted is the path under which requests are counted; empty for none.
	counted string
	// parsed counts only requests with valid parameters.
	parsed bool
	// indent is the document's indentation; empty for compact JSON.
	indent string
	// answer returns the document. Its error is a *ParameterError, a *StatusError or an error of the options.
	answer func(*Monitor, *query) (document any, err error)
}

// Indentation of documents.
const (
	narrow = "  "
	wide   = "   "
)

// endpoints lists the endpoints that serve JSON documents (monitoring, routing). /subz is an older name of /subsz.
var endpoints = []endpoint{
	{path: "/varz", counted: "/varz", indent: narrow, answer: answerVarz},
	{path: "/connz", counted: "/connz", parsed: true, indent: narrow, answer: answerConnz},
	{path: "/routez", counted: "/routez", parsed: true, indent: narrow, answer: answerRoutez},
	{path: "/gatewayz", counted: "/gatewayz", indent: narrow, answer: answerGatewayz},
	{path: "/leafz", counted: "/leafz", indent: narrow, answer: answerLeafz},
	{path: "/subsz", counted: "/subsz", indent: narrow, answer: answerSubsz},
	{path: "/subscriptionsz", counted: "/subsz", indent: narrow, answer: answerSubsz},
	{path: "/subz", counted: "/subsz", indent: narrow, answer: answerSubsz},
	{path: "/accountz", counted: "/accountz", indent: narrow, answer: answerAccountz},
	{path: "/accstatz", counted: "/accstatz", indent: narrow, answer: answerAccstatz},
	{path: "/jsz", counted: "/jsz", indent: narrow, answer: answerJsz},
	{path: "/healthz", counted: "/healthz", answer: answerHealthz},
	{path: "/pluginz", indent: narrow, answer: answerPluginz},
	{path: "/ipqueuesz", indent: wide, answer: answerIPQueuesz},
	{path: "/raftz", indent: wide, answer: answerRaftz},
	{path: "/transformz", indent: narrow, answer: answerTransformz},
	{path: "/streamz", indent: narrow, answer: answerStreamz},
	{path: "/consumerz", indent: narrow, answer: answerConsumerz},
	{path: "/transferz", indent: narrow, answer: answerTransferz},
	{path: "/storez", indent: narrow, answer: answerStorez},
}

// Handler serves all endpoints below a base path, which is "" or "/" for the root. Paths must match exactly.
func (m *Monitor) Handler(basePath string) http.Handler { return m.handler(basePath, nil) }

func (m *Monitor) handler(basePath string, consoleAPI http.Handler) *http.ServeMux {
	base := path.Clean("/" + basePath)
	prefix := base
	if prefix == "/" {
		prefix = ""
	}
	mux := http.NewServeMux()
	for _, e := range endpoints {
		mux.Handle(prefix+e.path, m.document(e))
	}
	mux.Handle(prefix+"/stacksz", http.HandlerFunc(serveStacks))
	mux.Handle(prefix+"/debug/vars", http.HandlerFunc(m.serveVariables))
	mux.Handle(prefix+"/metrics", m.metrics())
	if consoleAPI != nil {
		mux.Handle(prefix+"/console/api/", http.StripPrefix(prefix+"/console/api", consoleAPI))
	}
	m.handleStreaming(mux)
	if prefix == "" {
		mux.Handle("/{$}", m.index("."))
	} else {
		mux.Handle(prefix, m.index("./"+path.Base(prefix)))
	}
	return mux
}

func (m *Monitor) document(e endpoint) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if e.counted != "" && !e.parsed {
			m.requests.add(e.counted)
		}
		q := &query{values: r.URL.Query()}
		callback, err := callbackOf(q)
		if err != nil {
			writeError(w, http.StatusBadRequest, err)
			return
		}
		document, err := e.answer(m, q)
		if e.parsed && q.err == nil {
			m.requests.add(e.counted)
		}
		if err != nil {
			writeError(w, statusOf(err), err)
			return
		}
		respond(w, document, e.indent, callback)
	})
}
