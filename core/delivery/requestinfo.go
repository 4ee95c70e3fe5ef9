package delivery

import "github.com/trellismq/trellis/core/delivery/requestinfo"

// requestInfo describes the origin of the request m.
func (im *importer) requestInfo(r *serviceRoute, m *Message) *requestinfo.Info {
	sender := im.from.sender
	switch {
	case m.requester != nil:
		return m.requester.ForwardedBy(m.Account)
	case !im.from.isConnection():
		return &requestinfo.Info{Account: m.Account}
	case r.service.Share:
		return im.describeSender(m.Account)
	}
	rtt, server, cluster := int64(sender.RTT()), "", ""
	if d := im.from.dispatcher; d.IsSystem(r.service.exporter.Account) {
		server, cluster = d.config.ServerName, d.ClusterName()
	}
	last := im.lastInfo
	if last == nil || last.Account != m.Account || last.RTT != rtt || last.Server != server || last.Cluster != cluster {
		im.lastInfo = &requestinfo.Info{Account: m.Account, RTT: rtt, Server: server, Cluster: cluster}
	}
	return im.lastInfo
}

// responderInfo describes the source as the responder to r, or returns nil if r is not measured.
func (im *importer) responderInfo(r *responseMapping) *requestinfo.Info {
	if r.latency == nil {
		return nil
	}
	return im.describeSender(im.from.account.name)
}

func (im *importer) describeSender(account string) *requestinfo.Info {
	info := &requestinfo.Info{Account: account}
	if sender := im.from.sender; im.from.isConnection() {
		info.RTT, info.Server = int64(sender.RTT()), im.from.dispatcher.config.ServerName
		info.Cluster = im.from.dispatcher.ClusterName()
		sender.Describe(info)
	}
	return info
}
