package streams

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/machine"
	"github.com/trellismq/trellis/plugins/deployments/rollout"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/storemove"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
	"github.com/trellismq/trellis/plugins/system"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
)

var errStarting = errors.New("it is starting")

// storeMoveService answers the requests of `trellis store move`, and runs the moves of move_from.
type storeMoveService struct {
	streamhost.Host
	reloader *storeReloader
	service  *storemove.Service // set by Start; read it under the control lock
}

func storeMoveComponent(h streamhost.Host, reloader *storeReloader) module.Component {
	s := &storeMoveService{Host: h, reloader: reloader}
	module.Provide[streamhost.MoveInquiry](h.Contract(), s.answerPeer)
	module.Provide[wiring.MoveProgress](h.Contract(), s.progress)
	var stopReconciler func()
	return module.Component{
		Name:  "store move",
		Stage: module.AfterServices,
		Start: func(context.Context, *config.Options) error {
			s.service = storemove.NewService(s.Log)
			stopReconciler = s.startReconciler()
			return nil
		},
		Prepare: func(context.Context, *config.Options, *config.Options) (config.Change, error) {
			return module.OnCommit(reconcilerOf(h).Reloaded), nil
		},
		Stop: func(context.Context) {
			stopReconciler()
			s.service.Close()
		},
		Endpoints: func() []system.Endpoint {
			return []system.Endpoint{system.About(storemove.Move.Serve(s.gather)).Slowly()}
		},
	}
}

// report returns this server's own report.
func (s *storeMoveService) report(ctx context.Context, q storemove.Request) storemove.Report {
	r := storemove.Report{Server: s.Broker().Name(), ID: s.Broker().ID()}
	var server *storemove.Server
	var service *storemove.Service
	err := errStarting
	if s.Serving() {
		err = s.WhileServing(ctx, func() (err error) {
			service = s.service
			reconcilerOf(s.Host).Describe(q.Selection, &r)
			server, err = s.describe(&r)
			return err
		})
	}
	if err == nil {
		err = service.Answer(ctx, server, q, &r)
	}
	if err != nil {
		r.Error = "cannot report: " + err.Error()
	}
	if router := s.Router(); router != nil && r.Contents != nil && r.Members == nil && r.Nodes == nil {
		if _, unanswered := router.Configured(); unanswered > 0 { // nothing else says which servers there are
			r.Contents.Holders = append(r.Contents.Holders, "a server among its routes, which does not answer")
		}
	}
	return r
}

// describe returns the server's parts, and adds the servers that it knows of to the report. The caller holds the
// control lock.
func (s *storeMoveService) describe(r *storemove.Report) (*storemove.Server, error) {
	o := s.Options()
	if s.Postponed(wiring.NeedsStreams) || s.Postponed(wiring.NeedsTransforms) {
		return nil, errStarting
	}
	server := &storemove.Server{
		Stores: s.Stores(), Engine: s.Engine(), Roles: s.rolesInUse(o), FreeSpace: machine.FreeSpace,
		Deployments:   wiring.Get[*rollout.Manager](s.Contract()),
		CheckDownload: wiring.Get[streamhost.DownloadCheck](s.Contract()),
	}
	if js, found := module.Find[streamhost.JetStream](s.Contract()); found && js.Controller() != nil {
		server.Controllers = append(server.Controllers, js.Controller())
	}
	if node := s.StreamingNode(); node != nil {
		r.Node = node.ID()
		nodes, err := node.Members()
		if err != nil {
			return nil, err
		}
		r.Nodes = nodes
		server.Controllers = append(server.Controllers, node.Controller())
		server.MoveRegistry = node.MoveRegistry
	}
	if replication := s.Replication(); replication != nil {
		if !replication.Meta.Current() {
			return nil, errors.New("it has no contact with a JetStream meta leader")
		}
		for _, member := range replication.Meta.Servers() {
			r.Members = append(r.Members, member.Name)
		}
		server.Meta = metaReplica{replication}
	}
	return server, nil
}

// rolesInUse returns the roles that must be changed before their store is removed, other than by changing the default.
func (s *storeMoveService) rolesInUse(o *config.Options) []store.Role {
	return slices.DeleteFunc(store.Roles(), func(role store.Role) bool {
		written := func(f option.Field) bool { return strings.EqualFold(f.Key, role.String()) }
		inherited := role != store.Default && s.Stores().NameOf(role) == s.Stores().NameOf(store.Default)
		return inherited && (o.Storage == nil || !slices.ContainsFunc(o.Storage.Fields, written))
	})
}

// metaReplica implements storemove.MetaReplica.
type metaReplica struct{ *streamhost.Replication }

func (m metaReplica) Home() (*store.Store, storage.LogID) { return m.MetaStore.Load(), m.Meta.LogID() }

func (m metaReplica) MoveTo(ctx context.Context, target *store.Store) error {
	if !holdsMeta(target) {
		return fmt.Errorf("store %q is volatile, or not local to the server", target.Name())
	}
	return m.Meta.MoveTo(ctx, target, func() error {
		m.MetaStore.Store(target)
		return m.Stores.Catalogue().Place(m.Meta.LogID(), target.Name(), "")
	})
}
