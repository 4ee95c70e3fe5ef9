package jetstream

import (
	"errors"
	"maps"
	"slices"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/consumer"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/streams/replication/report"
)

// This file lists from the meta group's records what no server can describe. A listing needs an entry for each item of
// its total, because clients ask for further pages until they have that many. Such an entry has no state and no leader.

// orRecorded is typed with a second function for an offline stream.
func orRecorded[R any, P answer[R]](operation string, fill, fillRecorded func(*request, P) error) handler {
	live, recorded := typed(operation, fill), typed(operation, fillRecorded)
	return func(r *request) api.Answer {
		err := r.unavailable
		offline := errors.Is(err, api.ErrStreamOffline) || errors.Is(err, api.ErrStreamOfflineReason)
		if !offline {
			return live(r)
		}
		r.unavailable = nil
		return recorded(r)
	}
}

// recordedConsumerNames handles CONSUMER.NAMES for an offline stream.
func (r *request) recordedConsumerNames(response *api.ConsumerNamesResponse) error {
	consumers, page, err := r.recordedConsumers(namesPerPage)
	response.Page = page
	for _, info := range consumers {
		response.Consumers = append(response.Consumers, info.Name)
	}
	return err
}

// listRecordedConsumers handles CONSUMER.LIST for an offline stream.
func (r *request) listRecordedConsumers(response *api.ConsumerListResponse) error {
	consumers, page, err := r.recordedConsumers(infosPerPage)
	response.Page = page
	response.Consumers = consumers
	for _, info := range consumers {
		response.Missing = append(response.Missing, info.Name)
	}
	return err
}

// recordedConsumers returns the requested page of a stream's recorded consumers.
func (r *request) recordedConsumers(limit int) (consumers []*api.ConsumerInfo, page api.Page, err error) {
	var body api.ConsumerPageRequest
	if err := r.decodeOptional(&body); err != nil {
		return nil, page, err
	}
	c := r.js.cluster
	a := c.Meta.Lookup(r.accountName, r.arg(0))
	if a == nil {
		return nil, page, api.ErrStreamNotFound
	}
	definitions, _ := c.Meta.Consumers(a.ID)
	names, page := cutPage(slices.Sorted(maps.Keys(definitions)), body.Offset, limit)
	for _, name := range names {
		info := &api.ConsumerInfo{
			Stream: a.Name, Name: name, Cluster: c.offlineBlock(a, name), Time: r.js.Clock.Now().UTC(),
		}
		info.Config, info.Created = consumer.DecodeDefinition(definitions[name])
		consumers = append(consumers, info)
	}
	return consumers, page, nil
}

// recordedStream returns the entry of STREAM.LIST for a stream that no server has described.
func (c *cluster) recordedStream(a *meta.Assignment) *api.StreamInfo {
	info := &api.StreamInfo{
		Config: api.StreamConfig{Name: a.Name}, Created: a.Created, Domain: c.js.Domain,
		Cluster: c.offlineBlock(a, ""), Now: c.js.Clock.Now().UTC(),
	}
	if config, err := c.configOf(a); err == nil { // otherwise a later version has written it
		info.Config = *config
	}
	return info
}

// offlineBlock returns the cluster block of such a stream, or of one of its consumers.
func (c *cluster) offlineBlock(a *meta.Assignment, consumer string) *api.ClusterInfo {
	block := &api.ClusterInfo{Name: a.Cluster, Group: &report.Group{RaftGroup: groupName(a, consumer)}}
	for _, server := range slices.Sorted(slices.Values(a.Members)) {
		peer := report.Peer{Name: server, ID: peerID(server), Offline: !c.online(server)}
		block.Replicas = append(block.Replicas, peer)
	}
	return block
}
