package monitor

import (
	"net/http"
	"runtime"
	"runtime/pprof"
)

// Variables is the document of /debug/vars.
type Variables struct {
	CommandLine []string          `json:"cmdline"`
	Memory      *runtime.MemStats `json:"memstats"`
}

// Variables returns the command line and the memory statistics.
func (m *Monitor) Variables() *Variables {
	v := &Variables{CommandLine: m.source.CommandLine, Memory: new(runtime.MemStats)}
	runtime.ReadMemStats(v.Memory)
	return v
}

func (m *Monitor) serveVariables(w http.ResponseWriter, _ *http.Request) {
	text, err := encode(m.Variables(), narrow)
	if err != nil {
		writeError(w, http.StatusInternalServerError, err)
		return
	}
	w.Header().Set("Content-Type", "application/json; charset=utf-8")
	_, _ = w.Write(text) // the client may have disconnected
}

// serveStacks serves the stacks of all goroutines. The content type is the one that tools expect, though it is text.
func serveStacks(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Access-Control-Allow-Origin", "*")
	_ = pprof.Lookup("goroutine").WriteTo(w, 2) // the client may have disconnected
}
