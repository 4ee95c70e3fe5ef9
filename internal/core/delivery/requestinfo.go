package delivery

import (
	"encoding/json"
	"time"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/core/buffer"
)

const requestInfoHeader = "Nats-Request-Info"

// RequestInfo describes a requester in the Nats-Request-Info header, or a party in a latency metric.
type RequestInfo struct {
	Account string `json:"acc"`
	RTT     int64  `json:"rtt,omitempty"` // nanoseconds
	Service string `json:"svc,omitempty"` // the account that forwarded the request

	// The remaining fields are set only for imports that share them. The system account always gets Server and Cluster.
	Start      *time.Time `json:"start,omitempty"`
	Host       string     `json:"host,omitempty"`
	ID         uint64     `json:"id,omitempty"`
	User       string     `json:"user,omitempty"`
	Name       string     `json:"name,omitempty"`
	Lang       string     `json:"lang,omitempty"`
	Version    string     `json:"ver,omitempty"`
	Server     string     `json:"server,omitempty"`
	Cluster    string     `json:"cluster,omitempty"`
	JWT        string     `json:"jwt,omitempty"`
	Issuer     string     `json:"issuer_key,omitempty"`
	UserName   string     `json:"name_tag,omitempty"`
	Tags       []string   `json:"tags,omitempty"`
	Kind       string     `json:"kind,omitempty"`
	ClientType string     `json:"client_type,omitempty"`

	encoded []byte // cached JSON
}

// requestInfo describes the origin of the request m.
func (im *importer) requestInfo(r *serviceRoute, m *Message) *RequestInfo {
	sender := im.source.sender
	switch {
	case m.requester != nil:
		forwarded := *m.requester
		forwarded.Service, forwarded.encoded = m.Account, nil
		return &forwarded
	case sender == nil:
		return &RequestInfo{Account: m.Account}
	case r.service.Share:
		return im.describeSender(m.Account)
	}
	rtt, server, cluster := int64(sender.RTT()), "", ""
	if d := im.source.dispatcher; d.IsSystem(r.service.exporter.Account) {
		server, cluster = d.config.ServerName, d.ClusterName()
	}
	last := im.lastInfo
	if last == nil || last.Account != m.Account || last.RTT != rtt || last.Server != server || last.Cluster != cluster {
		im.lastInfo = &RequestInfo{Account: m.Account, RTT: rtt, Server: server, Cluster: cluster}
	}
	return im.lastInfo
}

// responderInfo describes the source as the responder to r, or returns nil if r is not measured.
func (im *importer) responderInfo(r *responseMapping) *RequestInfo {
	if r.latency == nil {
		return nil
	}
	return im.describeSender(im.source.account.name)
}

func (im *importer) describeSender(account string) *RequestInfo {
	info := &RequestInfo{Account: account}
	if sender := im.source.sender; sender != nil {
		info.RTT, info.Server = int64(sender.RTT()), im.source.dispatcher.config.ServerName
		info.Cluster = im.source.dispatcher.ClusterName()
		sender.Describe(info)
	}
	return info
}

// addTo returns a copy of a header block, in arena, with the request info in place of any that the client sent.
func (info *RequestInfo) addTo(block []byte, arena *buffer.Arena) []byte {
	if info.encoded == nil {
		var err error
		if info.encoded, err = json.Marshal(info); err != nil {
			return block // cannot happen with these field types
		}
	}
	mem := arena.Alloc(len(block) + len(requestInfoHeader) + len(info.encoded) + header.SetOverhead)
	return header.AppendSet(mem, block, requestInfoHeader, info.encoded)
}
