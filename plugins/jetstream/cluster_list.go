package jetstream

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

// listTimeout bounds how long a listing waits for the leaders of its streams.
const listTimeout = 3 * time.Second

// listAssigned handles STREAM.LIST on the meta leader.
func (r *request) listAssigned(response *api.StreamListResponse) error {
	var body api.StreamsRequest
	if err := r.decodeOptional(&body); err != nil {
		return err
	}
	assignments, page := r.assignedPage(&namesRequest{StreamsRequest: body}, infosPerPage)
	c, found := r.js.cluster, make(map[meta.ID]describedStream)
	ctx, cancel := context.WithTimeout(r, listTimeout)
	defer cancel()
	for retry, missing := c.newRetrier(), slices.Clone(assignments); ; {
		maps.Copy(found, c.gatherStreams(ctx, missing))
		missing = slices.DeleteFunc(missing, func(a *meta.Assignment) bool {
			return found[a.ID].Leads || found[a.ID].Offline != "" || c.leaderWait(a.Holders()) != leaderTimeout
		})
		if len(missing) == 0 || !retry.wait(ctx, listTimeout) {
			break
		}
	}
	response.Page = page
	response.Offline = make(map[string]string)
	for _, a := range assignments {
		described := found[a.ID]
		if described.Info != nil {
			response.Streams = append(response.Streams, described.Info)
			continue
		}
		response.Missing = append(response.Missing, a.Name)
		if described.Offline != "" {
			response.Offline[a.Name] = described.Offline
		} else {
			response.Streams = append(response.Streams, c.recordedStream(a))
		}
	}
	return nil
}

// describedStream is what one server says of its copy of a stream.
type describedStream struct {
	Info    *api.StreamInfo `json:"info,omitempty"`
	Leads   bool            `json:"leads,omitempty"`
	Offline string          `json:"offline,omitempty"`
	Store   string          `json:"store,omitempty"`
	Driver  string          `json:"driver,omitempty"`
	// AwaitsStores is as in forwardedResponse.
	AwaitsStores bool `json:"awaits_stores,omitempty"`
}

// gatherStreams asks all online servers of some streams, and prefers the answers of leaders. Once it has all of those,
// it waits for no further server.
func (c *cluster) gatherStreams(ctx context.Context, streams []*meta.Assignment) map[meta.ID]describedStream {
	byServer := make(map[string][]meta.ID)
	for _, a := range streams {
		for _, server := range c.onlineOf(a.Holders()) {
			byServer[server] = append(byServer[server], a.ID)
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	found, led := make(map[meta.ID]describedStream), 0
	var mu sync.Mutex
	var calls sync.WaitGroup
	for server, ids := range byServer {
		calls.Go(func() {
			described, err := c.calls.list.Call(ctx, server, &ids)
			if err != nil && !errors.Is(err, context.Canceled) {
				c.js.Log.Debug("A server has not described its streams", "server", server, "error", err)
			}
			mu.Lock()
			defer mu.Unlock()
			for id, d := range described {
				if d.Leads && !found[id].Leads {
					led++
				}
				if d.Leads || found[id].Info == nil {
					found[id] = d
				}
			}
			if led == len(streams) {
				cancel()
			}
		})
	}
	calls.Wait()
	return found
}

// infosOfLed is infosOf for those of the streams that this server leads.
func (c *cluster) infosOfLed(ids []meta.ID) map[*stream]*api.StreamInfo {
	var streams []*stream
	for _, id := range ids {
		if l := c.localCopy(id); l != nil {
			streams = append(streams, l.leader())
		}
	}
	streams = slices.DeleteFunc(streams, func(s *stream) bool { return s == nil })
	infos := make(map[*stream]*api.StreamInfo, len(streams))
	for i, info := range infosOf(streams) {
		infos[streams[i]] = info
	}
	return infos
}

// describeStreams describes those of the streams that this server leads, or that have no leader.
func (c *cluster) describeStreams(_ context.Context, ids *[]meta.ID) map[meta.ID]describedStream {
	described := make(map[meta.ID]describedStream)
	led := c.infosOfLed(*ids)
	for _, id := range *ids {
		l := c.localCopy(id)
		if l == nil {
			continue
		}
		var d describedStream
		switch s := l.leader(); {
		case s != nil:
			d.Info = led[s]
			if d.Info == nil { // it has just become the leader
				d.Info = s.info()
			}
			d.Leads = true
		case l.AwaitsStores():
			d.Offline = missingDataReason
			d.AwaitsStores = true
		case l.Replica() == nil, l.isOnlyCopyOffline():
			d.Offline = l.decline().Offline
		case l.LeaderName() == "" && l.hasOwnState():
			d.Info = l.followerInfo()
		}
		if d.Info != nil {
			d.Info.Domain = c.js.Domain
		}
		if e := l.Stream(); e != nil && d.Info != nil {
			d.Store, d.Driver = c.js.storeOf(e)
		}
		if d != (describedStream{}) {
			described[id] = d
		}
	}
	return described
}

// isOnlyCopyOffline reports whether a stream with one replica cannot be served. An empty replica may stand in for it.
func (l *localCopy) isOnlyCopyOffline() bool {
	return !l.Assignment().Replicated() && l.decline().Offline != ""
}

// hasOwnState reports whether a replica shows a state that its stream has had. One that is new or is being copied does
// not.
func (l *localCopy) hasOwnState() bool {
	r := l.Replica()
	if r == nil {
		return false
	}
	data := r.Group().Status().Recovery.Data
	return !data.MayDiffer() && !data.IsPartial()
}
