package jetstream

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

// The handlers in this file move leaders and replicas.

type stepDownRequest struct {
	Placement api.Placement `json:"placement"`
}

type peerRequest struct {
	Peer   string `json:"peer"` // a server's name or ID
	PeerID string `json:"peer_id"`
}

type moveRequest struct {
	Server  string   `json:"server"`
	Cluster string   `json:"cluster"`
	Domain  string   `json:"domain"`
	Tags    []string `json:"tags"`
}

// stepDownStream handles STREAM.LEADER.STEPDOWN on the stream's leader.
func (r *request) stepDownStream(response *api.SuccessResponse) error {
	return r.stepDown(response, false)
}

// stepDown moves the leadership of a stream. On behalf of a consumer, it continues a series of step-downs.
func (r *request) stepDown(response *api.SuccessResponse, forConsumer bool) error {
	var body stepDownRequest
	if err := r.decodeOptional(&body); err != nil {
		return err
	}
	s, err := r.stream()
	if err != nil {
		return err
	}
	response.Success = true
	rep := s.local.Replica()
	if rep == nil {
		return nil
	}
	successor, err := s.local.successor(rep, body.Placement)
	if err != nil {
		return api.ErrClusterNoPeers.With(err)
	}
	drained := s.local.drained.get(r.js.Clock.Now())
	if !forConsumer || drained == "" || drained == successor {
		drained = r.js.cluster.name
	}
	s.local.reportStepDown(drained)
	if err := s.local.transferFor(r, rep, successor, r.arg(1)); err != nil {
		return api.ErrRaftGeneral.With(err)
	}
	return nil
}

// stepDownConsumer handles CONSUMER.LEADER.STEPDOWN. A consumer's leader is its stream's.
func (r *request) stepDownConsumer(response *api.SuccessResponse) error {
	c, err := r.consumer()
	if err != nil || c.Config().Replicas == 1 {
		response.Success = true
		return err
	}
	return r.stepDown(response, true)
}

// serverNamed returns the name of the server with a name or peer ID. It returns an unknown one unchanged.
func (c *cluster) serverNamed(nameOrID string) string {
	name := nameOrID
	for _, s := range c.Meta.Servers() {
		if s.Name == nameOrID {
			return s.Name
		} else if peerID(s.Name) == nameOrID {
			name = s.Name
		}
	}
	return name
}

// decodePeer returns the name of the server that the request is about.
func (r *request) decodePeer() (string, error) {
	var body peerRequest
	if err := r.decodeRequired(&body); err != nil {
		return "", err
	}
	if body.Peer == "" && body.PeerID == "" {
		return "", api.ErrBadRequest
	}
	return r.js.cluster.serverNamed(cmp.Or(body.PeerID, body.Peer)), nil
}

// replacePeer handles STREAM.PEER.REMOVE and STREAM.PEER.EVACUATE. Either way the replacement catches up first.
func (r *request) replacePeer(response *api.SuccessResponse) error {
	server, err := r.decodePeer()
	if err != nil {
		return err
	}
	c := r.js.cluster
	a, _, err := c.lookup(r.accountName, r.arg(0))
	if err != nil {
		return err
	}
	a, err = c.Meta.ReplacePeer(r, a.ID, server)
	if lacksStore(err) {
		explained := *api.ErrPeerRemap
		explained.Description += ": " + err.Error()
		return &explained
	}
	if placement := new(meta.PlacementError); errors.As(err, &placement) {
		return api.ErrPeerRemap
	}
	if err == nil { // let the next info show the change, which also stands if the stream has no leader now
		_, _, _ = c.awaitStream(r, a)
	}
	response.Success = true
	return metaError(err, api.ErrRaftGeneral)
}

// replaceConsumerPeer handles CONSUMER.PEER.REMOVE and CONSUMER.PEER.EVACUATE. A consumer's peers are its stream's.
func (r *request) replaceConsumerPeer(response *api.SuccessResponse) error {
	if _, err := r.consumer(); err != nil {
		return err
	}
	return r.replacePeer(response)
}

// cancelStreamMove handles STREAM.CANCEL_MOVE.
func (r *request) cancelStreamMove(response *api.StreamResponse) error {
	return r.cancelChange(r.accountName, r.arg(0), response)
}

// cancelAccountMove handles ACCOUNT.STREAM.CANCEL_MOVE.
func (r *request) cancelAccountMove(response *api.StreamResponse) error {
	return r.cancelChange(r.arg(0), r.arg(1), response)
}

// cancelChange restores the members, replicas, placement and store that a stream had before its present change.
func (r *request) cancelChange(account, name string, response *api.StreamResponse) error {
	c := r.js.cluster
	owner := c.account(r, account)
	if owner == nil {
		return r.js.notEnabled(account)
	}
	a, err := c.revertAssignment(r, owner, name)
	for errors.Is(err, errConcurrentUpdate) {
		a, err = c.revertAssignment(r, owner, name)
	}
	if err != nil {
		return err
	}
	response.StreamInfo, _, err = c.awaitStream(r, a)
	return afterChange(err)
}

// revertAssignment commits the cancellation of a stream's change of members or store.
func (c *cluster) revertAssignment(ctx context.Context, owner *account, name string) (*meta.Assignment, error) {
	a, current, err := c.lookup(owner.name, name)
	if err != nil {
		return nil, err
	}
	if a.Change == nil && a.StoreMove == nil {
		return nil, api.ErrStreamReconfigureNotInProgress
	}
	if err := c.refuseWhileAwaitingStores(ctx, a); err != nil {
		return nil, err
	}
	config := *current
	if a.NamedStore == "" {
		config.Metadata = withStore(current.Metadata, a.FormerStore())
	}
	if a.Change != nil {
		config.Replicas = a.Change.Replicas
		config.Placement = nil
		if p := a.Change.Placement; !p.Equal(meta.Placement{}) {
			config.Placement = &api.Placement{Cluster: p.Cluster, Tags: p.Tags}
		}
	}
	a, err = c.Meta.CancelChange(ctx, a, nextDocument(a, &config), c.unchanged(a))
	return a, metaError(err, api.ErrStreamUpdate)
}

// moveStream handles ACCOUNT.STREAM.MOVE, which takes a stream off one server.
func (r *request) moveStream(response *api.StreamResponse) error {
	var body moveRequest
	if err := r.decodeOptional(&body); err != nil {
		return err
	}
	c := r.js.cluster
	a, _, err := c.lookup(r.arg(0), r.arg(1))
	if err != nil {
		return err
	}
	known := cmp.Or(body.Domain, r.js.Domain) == r.js.Domain &&
		slices.ContainsFunc(c.Meta.Servers(), func(s meta.Server) bool {
			return s.Name == body.Server && s.InCluster(cmp.Or(body.Cluster, s.Cluster))
		})
	if body.Server != "" && !known {
		return api.ErrClusterServerNotMember
	}
	if err := c.refuseWhileAwaitingStores(r, a); err != nil {
		return err
	}
	a, err = c.Meta.Move(r, a.ID, body.Server, body.Tags...)
	if err != nil {
		return metaError(err, api.ErrStreamUpdate)
	}
	response.StreamInfo, _, err = c.awaitStream(r, a)
	return afterChange(err)
}

// stepDownMeta handles META.LEADER.STEPDOWN.
func (r *request) stepDownMeta(response *api.SuccessResponse) error {
	var body stepDownRequest
	if err := r.decodeOptional(&body); err != nil {
		return err
	}
	response.Success = true
	err := r.js.cluster.Meta.StepDown(r, body.Placement.Preferred, placementOf(&body.Placement))
	return metaError(err, api.ErrRaftGeneral)
}

// rescueResult is part of the response to META.RESCUE and of its advisory.
type rescueResult struct {
	Server         string `json:"server,omitempty"`
	ServerID       string `json:"server_id,omitempty"`
	PreviousQuorum int    `json:"prev_quorum,omitempty"`
	NewQuorum      int    `json:"new_quorum,omitempty"`
}

type rescueResponse struct {
	api.Response
	rescueResult
}

// rescueMeta handles META.RESCUE. It restarts a meta group that has lost its majority from the most recent replica.
func (r *request) rescueMeta(response *rescueResponse) error {
	var body struct {
		Quorum int `json:"quorum_needed"`
	}
	if err := r.decodeRequired(&body); err != nil {
		return err
	}
	c := r.js.cluster
	status := c.Meta.Status()
	quorum := voters(&status)/2 + 1
	switch {
	case c.Meta.Leader() != "":
		return api.ErrClusterRescue.With(meta.ErrHasLeader)
	case body.Quorum < 1 || body.Quorum >= quorum:
		return api.ErrClusterRescue.With(fmt.Sprintf("quorum_needed must be at least 1 and below %d", quorum))
	}
	if _, err := c.Meta.RescueMeta(r); err != nil {
		return api.ErrClusterRescue.With(err)
	}
	response.rescueResult = rescueResult{c.name, r.js.Broker.ID(), quorum, body.Quorum}
	r.js.env.PublishEvent(r.accountName, wire.AdvisoryPrefix+"SERVER.META_RESCUE", func() any {
		return &struct {
			api.Advisory
			rescueResult
			Cluster string `json:"cluster"`
		}{r.js.env.NewAdvisory("meta_rescue"), response.rescueResult, c.clusterName()}
	})
	return nil
}

// removeServer handles SERVER.REMOVE.
func (r *request) removeServer(response *api.SuccessResponse) error {
	return r.changeServer(response, r.js.cluster.Meta.RemoveServer)
}

// evacuateServer handles SERVER.EVACUATE.
func (r *request) evacuateServer(response *api.SuccessResponse) error {
	return r.changeServer(response, r.js.cluster.Meta.EvacuateServer)
}

func (r *request) changeServer(response *api.SuccessResponse, change func(context.Context, string) error) error {
	server, err := r.decodePeer()
	if err != nil {
		return err
	}
	response.Success = true
	return metaError(change(r, server), api.ErrRaftGeneral)
}

// mayAdminister reports whether the request comes from the system account, or from the account that an endpoint with
// ownAccount names. An export of the API does not hand out these rights.
func (r *request) mayAdminister(e *endpoint) bool {
	if header.Has(r.header, wire.HeaderRequestInfo) {
		return false
	}
	return r.accountName == r.js.Broker.SystemAccount() || e.ownAccount && r.accountName == r.arg(0)
}
