package monitor

import (
	"io"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/broker"
)

// connPage is a Connz whose rows are built one at a time while they are written, because there can be many. Release it
// after use.
type connPage struct {
	head    Connz // without rows
	options ConnzOptions
	// The connections of the rows: either clients, which are inspected as their rows are written, or sorted snapshots.
	clients []*broker.Client
	list    []*broker.Connection
	*pageMemory
}

// pageMemory is reused between pages. Allocating megabytes for each would cause frequent collections, which delay
// deliveries.
type pageMemory struct {
	connected []*broker.Client
	kept      []broker.Connection
	listed    []*broker.Connection
}

var pageMemories = sync.Pool{New: func() any { return new(pageMemory) }}

// release returns the memory to the pool. The page must not be used afterwards.
func (p *connPage) release() {
	pacer := newPacer(perClearing)
	for i := range p.kept {
		pacer.step()
		p.kept[i] = broker.Connection{}
	}
	clear(p.listed)
	clear(p.connected)
	p.connected = p.connected[:0]
	p.kept = p.kept[:0]
	p.listed = p.listed[:0]
	pageMemories.Put(p.pageMemory)
	p.pageMemory = nil
	p.clients = nil
	p.list = nil
}

func (m *Monitor) connPage(o ConnzOptions) (*connPage, error) {
	if err := o.check(); err != nil {
		return nil, err
	}
	b := m.source.Broker
	p := &connPage{options: o, head: Connz{Now: m.source.Now().UTC()}, pageMemory: pageMemories.Get().(*pageMemory)}
	head := &p.head
	head.Offset, head.Limit = page(o.Offset, o.Limit)
	if o.CID > 0 {
		head.Limit = 1
	}
	if o.Account != "" {
		if _, known := b.InspectAccount(o.Account); !known {
			return p, nil
		}
	}
	head.ServerID = b.ID()
	if o.everyOpen() && o.Sort.byNumber() && b.Sessions().LeafCount("") == 0 {
		p.listAll(b)
	} else {
		p.choose(b)
	}
	head.NumConns = len(p.clients) + len(p.list)
	return p, nil
}

// listAll lists all open clients in the broker's order, by ID. It needs no snapshots, since nothing is filtered or
// sorted.
func (p *connPage) listAll(b *broker.Broker) {
	p.connected = b.AppendClients(p.connected)
	pacer := newPacer(perGlance)
	open := p.connected[:0]
	for _, c := range p.connected {
		pacer.step()
		if c.IsOpen() {
			open = append(open, c)
		}
	}
	p.head.Total = len(open)
	p.clients = cut(open, p.head.Offset, p.head.Limit)
}

// choose lists the requested connections in order, and counts the total before the filters for user, ID and subject.
func (p *connPage) choose(b *broker.Broker) {
	p.kept = slices.Grow(p.kept, b.Connections())
	pacer := newPacer(perConnection)
	for c := range b.InspectConnections(p.options.State.phases()) {
		pacer.step()
		if !p.options.inAccount(c) || !p.options.filter.matches(c) {
			continue
		}
		p.head.Total++
		if p.options.selects(c) {
			p.kept = append(p.kept, *c)
		}
	}
	p.listed = slices.Grow(p.listed, len(p.kept))
	for i := range p.kept {
		p.listed = append(p.listed, &p.kept[i])
	}
	p.options.Sort.sort(p.listed, p.head.Now)
	p.list = cut(p.listed, p.head.Offset, p.head.Limit)
}

// connections yields the connection of each row, which is valid until the next one. A client that was open is shown as
// open, even if it has closed since.
func (p *connPage) connections() iter.Seq[*broker.Connection] {
	return func(yield func(*broker.Connection) bool) {
		pacer := newPacer(perConnection)
		var one broker.Connection
		for _, c := range p.clients {
			pacer.step()
			c.Inspect(&one)
			one.Stop, one.Reason = time.Time{}, ""
			if !yield(&one) {
				return
			}
		}
		for _, c := range p.list {
			pacer.step()
			if !yield(c) {
				return
			}
		}
	}
}

// writeJSON implements selfEncoder, and releases the page.
func (p *connPage) writeJSON(to io.Writer, indent string) error {
	defer p.release()
	w := newObjectWriter(to, indent)
	w.open('{')
	w.text("server_id", p.head.ServerID)
	w.time("now", p.head.Now)
	w.number("num_connections", int64(p.head.NumConns))
	w.number("total", int64(p.head.Total))
	w.number("offset", int64(p.head.Offset))
	w.number("limit", int64(p.head.Limit))
	w.key("connections")
	if p.head.ServerID == "" {
		w.null()
	} else {
		p.writeRows(w)
	}
	w.close('}')
	return w.end()
}

func (p *connPage) writeRows(w *objectWriter) {
	w.open('[')
	var row ConnInfo
	for c := range p.connections() {
		row.describe(c, &p.options, p.head.Now)
		w.next()
		row.write(w)
	}
	w.close(']')
}

// write writes the connection as encoding/json would.
func (i *ConnInfo) write(w *objectWriter) {
	w.open('{')
	w.unsigned("cid", i.ID)
	w.textIfAny("kind", i.Kind)
	w.textIfAny("type", i.Type)
	appended(w, "ip", i.IP)
	w.number("port", int64(i.Port))
	w.time("start", i.Start)
	w.time("last_activity", i.LastActivity)
	if !i.Stop.IsZero() {
		w.time("stop", i.Stop)
	}
	w.textIfAny("reason", i.Reason)
	appended(w, "rtt", i.RTT)
	appended(w, "uptime", i.Uptime)
	appended(w, "idle", i.Idle)
	w.number("pending_bytes", i.PendingBytes)
	w.number("pending_size", i.PendingSize)
	w.number("in_msgs", i.InMsgs)
	w.number("out_msgs", i.OutMsgs)
	w.number("in_bytes", i.InBytes)
	w.number("out_bytes", i.OutBytes)
	w.numberIfAny("stalls", i.Stalls)
	w.unsigned("subscriptions", uint64(i.Subscriptions))
	w.textIfAny("name", i.Name)
	w.textIfAny("lang", i.Lang)
	w.textIfAny("version", i.Version)
	i.writeDetails(w)
	w.close('}')
}

// writeDetails writes the optional fields.
func (i *ConnInfo) writeDetails(w *objectWriter) {
	w.textIfAny("tls_version", i.TLSVersion)
	w.textIfAny("tls_cipher_suite", i.TLSCipher)
	if len(i.TLSPeerCerts) > 0 {
		w.value("tls_peer_certs", i.TLSPeerCerts)
	}
	w.flagIfSet("tls_first", i.TLSFirst)
	w.textIfAny("authorized_user", i.AuthorizedUser)
	w.textIfAny("account", i.Account)
	w.textsIfAny("subscriptions_list", i.Subs)
	if len(i.SubsDetail) > 0 {
		w.key("subscriptions_list_detail")
		w.open('[')
		for _, d := range i.SubsDetail {
			w.next()
			d.write(w)
		}
		w.close(']')
	}
	w.textIfAny("jwt", i.JWT)
	w.textIfAny("issuer_key", i.IssuerKey)
	w.textIfAny("name_tag", i.NameTag)
	w.textsIfAny("tags", i.Tags)
	w.textIfAny("mqtt_client", i.MQTTClient)
	if i.Proxy != nil {
		w.value("proxy", i.Proxy)
	}
	if i.AuthorizeWait != 0 {
		w.value("authorize_subject", i.AuthorizeSubject)
		w.value("authorize_wait", i.AuthorizeWait)
	}
	if i.Denied != 0 {
		w.numberIfAny("denied", i.Denied)
		w.textIfAny("denied_operation", i.DeniedOperation)
		w.textIfAny("denied_subject", i.DeniedSubject)
		w.value("denied_time", i.DeniedTime)
	}
}

func (d *SubDetail) write(w *objectWriter) {
	w.open('{')
	w.textIfAny("account", d.Account)
	w.textIfAny("account_tag", d.AccountTag)
	w.text("subject", d.Subject)
	w.textIfAny("qgroup", d.Queue)
	w.text("sid", d.SID)
	w.number("msgs", d.Msgs)
	w.numberIfAny("max", d.Max)
	w.unsigned("cid", d.CID)
	w.close('}')
}
