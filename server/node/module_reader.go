package node

import (
	"context"
	"net"

	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

// reader implements [module.Reader].
type reader struct {
	node       *Node
	moduleName string
	caller     *session.Conn // nil if it was already gone
	filter     string
}

func (n *Node) newReader(moduleName string, caller uint64, filter string) module.Reader {
	return &reader{node: n, moduleName: moduleName, caller: n.broker.Sessions().Conn(caller), filter: filter}
}

func (r *reader) Check() error {
	if r.caller == nil || r.caller.IsClosed() {
		return module.ErrCallerGone
	}
	_, _, _, loggedIn := r.caller.Grant()
	allowed, err := r.caller.Authorize(auth.Subscribe, r.filter, "")
	switch {
	case err != nil:
		return err
	case !allowed && r.caller.IsClosed(): // while it waited for an authorizer
		return module.ErrCallerGone
	case !allowed, !loggedIn:
		return module.ErrMayNotSubscribe
	}
	return nil
}

func (r *reader) InProcessConn() (net.Conn, error) {
	if err := r.Check(); err != nil {
		return nil, err
	}
	if err := r.node.checkAccepting(); err != nil {
		return nil, err
	}
	protocol := r.node.accountProtocol(r.moduleName, r.caller.Account().Name(), readerPermissions())
	protocol.ReadsForUser = true
	return r.node.servePipe(protocol, session.Origin{})
}

func readerPermissions() *auth.Permissions {
	p := new(auth.Permissions)
	p.Subscribe.Allow = []string{module.ReaderInbox + ".>"}
	for _, operation := range []string{"STREAM.INFO", "CONSUMER.CREATE", "CONSUMER.MSG.NEXT", "CONSUMER.DELETE"} {
		p.Publish.Allow = append(p.Publish.Allow, "$JS.API."+operation+".>", "$JS.*.API."+operation+".>")
	}
	return p
}

func (r *reader) Deliver(ctx context.Context, m transform.Message, take func([]transform.Message)) error {
	if err := r.Check(); err != nil {
		return err
	}
	return r.caller.ReceiveStored(ctx, r.filter, m, take)
}
