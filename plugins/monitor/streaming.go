package monitor

import (
	"fmt"
	"io"
	"net/http"
	"path"
	"runtime"
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/procfs"

	"github.com/trellismq/trellis/internal/base/buildinfo"
	"github.com/trellismq/trellis/plugins/streaming/limits"
	"github.com/trellismq/trellis/plugins/streaming/monitoring"
)

// StreamingServer is the NATS Streaming server of this module, as monitoring reads it. Lists are sorted.
type StreamingServer interface {
	Status() monitoring.Status
	Limits() limits.Store
	Clients(subscriptions bool) []monitoring.ClientStatus
	Channels(subscriptions bool) []monitoring.ChannelStatus
}

// streamingPageSize is the default of the parameter limit.
const streamingPageSize = 1024

// streamingPage builds one document below /streaming. A nil document comes with the text of a 404 response.
type streamingPage func(s StreamingServer, q *query, now time.Time) (document any, missing string)

// handleStreaming adds the endpoints of NATS Streaming. They ignore the base path, as in nats-streaming-server.
func (m *Monitor) handleStreaming(mux *http.ServeMux) {
	if o, _ := m.source.Options(); o.Streaming == nil || m.source.Streaming == nil {
		return
	}
	handle := func(pattern string, serve func(http.ResponseWriter, *http.Request, StreamingServer)) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			if s := m.source.Streaming(); s != nil {
				serve(w, r, s)
			} else {
				http.Error(w, "NATS Streaming is not running", http.StatusServiceUnavailable)
			}
		})
	}
	for name, page := range map[string]streamingPage{
		"serverz": streamingServerz, "storez": streamingStorez,
		"clientsz": streamingClientsz, "channelsz": streamingChannelsz,
	} {
		handle("/streaming/"+name, func(w http.ResponseWriter, r *http.Request, s StreamingServer) {
			q := &query{values: r.URL.Query()}
			callback, err := callbackOf(q)
			if err != nil {
				http.Error(w, err.Error(), http.StatusBadRequest)
			} else if document, missing := page(s, q, m.source.Now().UTC()); document == nil {
				http.Error(w, missing, http.StatusNotFound)
			} else {
				respond(w, document, narrow, callback)
			}
		})
	}
	handle("/streaming/isFTActive", func(w http.ResponseWriter, _ *http.Request, s StreamingServer) {
		if s.Status().State != monitoring.FTActive {
			w.WriteHeader(http.StatusNoContent)
		}
	})
	if o, _ := m.source.Options(); path.Clean("/"+o.Monitoring.BasePath) != "/streaming" {
		mux.HandleFunc("/streaming", func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "text/html; charset=utf-8")
			_, _ = io.WriteString(w, streamingIndex) // the client may have disconnected
		})
	}
}

const streamingIndex = `<!DOCTYPE html>
<html lang="en">
<head><meta charset="utf-8"><title>NATS Streaming</title></head>
<body>
<h1>NATS Streaming</h1>
<ul>
<li><a href="./streaming/serverz">server</a></li>
<li><a href="./streaming/storez">store</a></li>
<li><a href="./streaming/clientsz">clients</a></li>
<li><a href="./streaming/channelsz">channels</a></li>
</ul>
</body>
</html>
`

type streamingIdentity struct {
	ClusterID string `json:"cluster_id"`
	ServerID  string `json:"server_id"`
}

func identityOf(s monitoring.Status) streamingIdentity {
	return streamingIdentity{s.ClusterID, s.ServerID}
}

func streamingServerz(server StreamingServer, _ *query, now time.Time) (any, string) {
	s := server.Status()
	open, limit := fileDescriptors()
	return struct {
		streamingIdentity
		Version       string           `json:"version"`
		Go            string           `json:"go"`
		State         monitoring.State `json:"state"`
		Role          string           `json:"role,omitempty"`
		NodeID        string           `json:"node_id,omitempty"`
		Now           time.Time        `json:"now"`
		Start         time.Time        `json:"start_time"`
		Uptime        Uptime           `json:"uptime"`
		Clients       int              `json:"clients"`
		Subscriptions int              `json:"subscriptions"`
		Channels      int              `json:"channels"`
		Messages      uint64           `json:"total_msgs"`
		Bytes         uint64           `json:"total_bytes"`
		InMessages    uint64           `json:"in_msgs"`
		InBytes       uint64           `json:"in_bytes"`
		OutMessages   uint64           `json:"out_msgs"`
		OutBytes      uint64           `json:"out_bytes"`
		OpenFiles     int              `json:"open_fds,omitempty"`
		MaxFiles      uint64           `json:"max_fds,omitempty"`
	}{
		identityOf(s), buildinfo.StreamingVersion, runtime.Version(), s.State, s.Role, s.NodeID,
		now, s.Start.UTC(), Uptime(now.Sub(s.Start)), s.Clients, s.Subscriptions, s.Channels,
		s.Messages, s.Bytes, s.InMessages, s.InBytes, s.OutMessages, s.OutBytes, open, limit,
	}, ""
}

// fileDescriptors returns the number of open file descriptors and their limit, or zeros without a proc file system.
func fileDescriptors() (open int, limit uint64) {
	self, err := procfs.Self()
	if err != nil {
		return 0, 0
	}
	open, _ = self.FileDescriptorsLen()
	limits, _ := self.Limits()
	return open, limits.OpenFiles
}

func streamingStorez(server StreamingServer, _ *query, now time.Time) (any, string) {
	s := server.Status()
	return struct {
		streamingIdentity
		Now      time.Time    `json:"now"`
		Type     string       `json:"type"`
		Limits   limits.Store `json:"limits"`
		Messages uint64       `json:"total_msgs"`
		Bytes    uint64       `json:"total_bytes"`
	}{identityOf(s), now, s.StoreType, server.Limits(), s.Messages, s.Bytes}, ""
}

// streamingList begins the documents that hold one page of a list.
type streamingList struct {
	streamingIdentity
	Now    time.Time `json:"now"`
	Offset int       `json:"offset"`
	Limit  int       `json:"limit"`
	Count  int       `json:"count"`
	Total  int       `json:"total"`
}

// streamingPageOf cuts the requested page out of a list. Invalid parameters get their defaults.
func streamingPageOf[T any](all []T, s StreamingServer, q *query, now time.Time) (streamingList, []T) {
	list := streamingList{
		streamingIdentity: identityOf(s.Status()), Now: now, Limit: streamingPageSize, Total: len(all),
	}
	if offset, err := strconv.Atoi(q.text("offset")); err == nil && offset > 0 {
		list.Offset = offset
	}
	if limit, err := strconv.Atoi(q.text("limit")); err == nil && limit > 0 {
		list.Limit = limit
	}
	rest := all[min(list.Offset, len(all)):]
	list.Count = min(list.Limit, len(rest))
	return list, append([]T{}, rest[:list.Count]...)
}

func wantsSubscriptions(q *query) bool {
	value, _ := strconv.Atoi(q.text("subs"))
	return value == 1
}

func streamingClientsz(s StreamingServer, q *query, now time.Time) (any, string) {
	clients := s.Clients(wantsSubscriptions(q))
	if id := q.text("client"); id != "" {
		if i := slices.IndexFunc(clients, func(c monitoring.ClientStatus) bool { return c.ID == id }); i >= 0 {
			return clients[i], ""
		}
		return nil, fmt.Sprintf("Client %s not found", id)
	}
	list, page := streamingPageOf(clients, s, q, now)
	return struct {
		streamingList
		Clients []monitoring.ClientStatus `json:"clients"`
	}{list, page}, ""
}

func streamingChannelsz(s StreamingServer, q *query, now time.Time) (any, string) {
	channels := s.Channels(wantsSubscriptions(q))
	if name := q.text("channel"); name != "" {
		if i := slices.IndexFunc(channels, func(c monitoring.ChannelStatus) bool { return c.Name == name }); i >= 0 {
			return channels[i], ""
		}
		return nil, fmt.Sprintf("Channel %s not found", name)
	}
	var document struct {
		streamingList
		Names    []string                   `json:"names,omitempty"`
		Channels []monitoring.ChannelStatus `json:"channels,omitempty"`
	}
	document.streamingList, channels = streamingPageOf(channels, s, q, now)
	if wantsSubscriptions(q) {
		document.Channels = channels
		return document, ""
	}
	for _, c := range channels {
		document.Names = append(document.Names, c.Name)
	}
	return document, ""
}
