package line

import (
	"context"
	"sync/atomic"

	"github.com/trellismq/trellis/core/codec"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/sdk/option"
)

var listen = option.Listen("listen").Doc("Address of the line protocol; without it, the protocol is off.")

// Module returns the module "line".
func Module() module.Module {
	return module.Module{
		Name:     "line",
		Options:  option.NewTable(listen),
		Commands: []module.Command{{Name: "line-pub", Usage: "publish with the line protocol", Run: publish}},
		New: func(h *module.Host) []module.Component {
			s := &service{host: h}
			return []module.Component{{
				Name:    "line",
				Enabled: func(o *config.Options) bool { return h.Settings(o).Has("listen") },
				Listen:  s.listen,
				Prepare: s.prepare,
				Stop:    func(context.Context) { s.listener.Close() },
				Metrics: s.metrics,
			}}
		},
	}
}

// service is the state of the module in one server.
type service struct {
	host     *module.Host
	listener *codec.Listener // needs no lock, because the steps of the life cycle never overlap
	lines    atomic.Uint64
}

func (s *service) address(o *config.Options) string { return listen.Get(s.host.Settings(o)).String() }

func (s *service) open(o *config.Options) (*codec.Listener, error) {
	return codec.Listen(s.host.Broker(), codec.Config{
		Name:     "line",
		Address:  s.address(o),
		NewCodec: func() codec.Codec { return lineCodec{lines: &s.lines} },
	})
}

func (s *service) listen(o *config.Options) (err error) {
	s.listener, err = s.open(o)
	return err
}

// prepare opens the new port, so that one which is in use refuses the reload.
func (s *service) prepare(_ context.Context, old, next *config.Options) (config.Change, error) {
	if s.address(old) == s.address(next) {
		return nil, nil
	}
	listener, err := s.open(next)
	if err != nil {
		return nil, err
	}
	return move{s, listener}, nil
}

// move replaces the listener, which disconnects the clients of the old one.
type move struct {
	service *service
	next    *codec.Listener
}

func (m move) Commit() {
	m.service.listener.Close()
	m.service.listener = m.next
}

func (m move) Abort() { m.next.Close() }

func (s *service) metrics() []module.Metric {
	lines := float64(s.lines.Load())
	return []module.Metric{{Name: "lines_total", Help: "Lines received.", Counter: true, Value: lines}}
}
