package console

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"sync/atomic"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/console/internal/history"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/monitor"
	"github.com/trellismq/trellis/plugins/system"
)

var errNoHistory = errors.New("this server keeps no history: it has no console, or is starting")

// recorder keeps the history of a server that has a console.
type recorder struct {
	*consoleHost
	source atomic.Pointer[monitor.Source] // complete once the monitor has started
	ring   atomic.Pointer[history.Ring]   // nil until the start
}

func hasConsole(o *config.Options) bool {
	return o.Monitoring.Port != 0 || o.Monitoring.TLSPort != 0 || consoleListenerEnabled(o)
}

func (r *recorder) component() module.Component {
	return module.Component{
		Name: "console history", Enabled: hasConsole, Start: r.start, Monitor: r.source.Store,
		Endpoints: func() []system.Endpoint {
			return []system.Endpoint{system.About(history.Read.Serve(r.answer)).Slowly()}
		},
	}
}

func (r *recorder) start(context.Context, *config.Options) error {
	// With the server's own monitor, each sample would shorten the time that "cpu" in /varz covers.
	own := monitor.New(*r.source.Load())
	ring := history.New(r.Clock, func() history.Sample { return r.sample(own.Varz()) })
	r.ring.Store(ring)
	r.Go(func() { ring.Record(r.Context) }) // no reload opens or closes a port
	return nil
}

func (r *recorder) sample(v *monitor.Varz) history.Sample {
	clients := history.Traffic{
		InMsgs: v.InClientMsgs, OutMsgs: v.OutClientMsgs, InBytes: v.InClientBytes, OutBytes: v.OutClientBytes,
	}
	s := history.Sample{
		Traffic: clients.Minus(r.traffic.Total()), Connections: v.Connections, CPU: v.CPU, Memory: v.Memory,
		FromServers: v.InMsgs - v.InClientMsgs, ToServers: v.OutMsgs - v.OutClientMsgs,
	}
	if stats := v.JetStream.Stats; stats != nil {
		s.Stored = stats.Memory + stats.Storage
	}
	return s
}

func (r *recorder) answer(q history.Request) (history.Response, error) {
	ring := r.ring.Load()
	if ring == nil {
		return history.Response{}, errNoHistory
	}
	samples, err := ring.Samples(q)
	return history.Response{ServerID: r.Broker().ID(), Samples: samples}, err
}

// ServeHTTP serves the history on the monitoring port.
func (r *recorder) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	w.Header().Set("Cache-Control", "no-store")
	text := cmp.Or(request.URL.Query().Get("seconds"), "0")
	seconds, err := strconv.Atoi(text)
	if err != nil {
		http.Error(w, fmt.Sprintf("seconds must be a whole number, not %.40q", text), http.StatusBadRequest)
		return
	}
	response, err := r.answer(history.Request{Seconds: seconds})
	switch {
	case errors.Is(err, errNoHistory):
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	case err != nil:
		http.Error(w, err.Error(), http.StatusBadRequest)
	default:
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(response) // the browser may be gone
	}
}
