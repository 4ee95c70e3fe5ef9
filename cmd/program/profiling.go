package program

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/pprof"
	"runtime"
	"strconv"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/descriptors"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/server/node"
)

// profileHeaderTimeout bounds how long a client may take to send its request headers.
const profileHeaderTimeout = 5 * time.Second

// profiler serves the Go runtime's profiles over HTTP and sets the block profile rate.
type profiler struct {
	log      node.Logger
	listener net.Listener // nil without prof_port
	server   *http.Server
}

func (p *profiler) component() module.Component {
	return module.Component{
		Name: "profiler",
		Start: func(_ context.Context, o *config.Options) error {
			if port := o.Monitoring.ProfilePort; port != 0 {
				if err := p.listen(o.Client.Host, port); err != nil {
					return fmt.Errorf("error starting profiler: %w", err)
				}
			}
			p.setBlockRate(o.Monitoring.ProfileBlockRate)
			return nil
		},
		Prepare: func(_ context.Context, old, next *config.Options) (config.Change, error) {
			rate := next.Monitoring.ProfileBlockRate
			if rate == old.Monitoring.ProfileBlockRate {
				return nil, nil
			}
			return module.OnCommit(func() { p.setBlockRate(rate) }), nil
		},
		Stop: func(context.Context) {
			if p.server == nil {
				return
			}
			if err := p.server.Close(); err != nil {
				p.log.Errorf("error closing the profiler: %v", err)
			}
		},
	}
}

// listen serves the profiles. Port -1 selects a free port.
func (p *profiler) listen(host string, port int64) error {
	listener, err := net.Listen("tcp", net.JoinHostPort(host, strconv.FormatInt(max(port, 0), 10)))
	if err != nil {
		return err
	}
	reserve := descriptors.NewReserve(p.log.Errorf)
	reserve.SetNeeds(descriptors.Needs{Own: descriptors.Limit() / 2}) // at least the server's own reserve
	listener = reserve.Guard(listener, descriptors.Monitoring, "profiling")
	mux := http.NewServeMux()
	mux.HandleFunc("/debug/pprof/", pprof.Index)
	mux.HandleFunc("/debug/pprof/cmdline", pprof.Cmdline)
	mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	p.listener, p.server = listener, &http.Server{Handler: mux, ReadHeaderTimeout: profileHeaderTimeout}
	p.log.Noticef("profiling port: %d", listener.Addr().(*net.TCPAddr).Port)
	go func() {
		if err := p.server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			p.log.Errorf("error serving profiles: %v", err)
		}
	}()
	return nil
}

// setBlockRate samples one blocking event per rate nanoseconds spent blocked. Zero turns sampling off.
func (p *profiler) setBlockRate(rate int64) {
	runtime.SetBlockProfileRate(int(rate))
	if rate > 0 {
		p.log.Warnf("Block profiling is enabled (rate %d), this may have a performance impact", rate)
	}
}
