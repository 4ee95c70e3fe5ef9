package broker

import (
	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/sdk/auth"
)

// leafSnapshot returns a detached snapshot of a leaf node connection.
func leafSnapshot(l session.Leaf) *Connection {
	st := l.Inspect()
	c := &Connection{
		ID: l.ID(), Kind: KindLeaf, Type: auth.Leafnode, Remote: st.Remote,
		Start: st.Start, LastActivity: st.LastActivity, Stop: st.Stop, Reason: CloseReason(st.Reason),
		RTT: st.RTT, Pending: st.Pending, In: account.Traffic(st.In), Out: account.Traffic(st.Out),
		Subscriptions: st.Subscriptions, Name: st.Name, Version: st.Version,
		Account: st.Account, AccountLabel: st.AccountLabel, User: st.User, NKey: st.NKey,
		JWT: st.JWT, Issuer: st.Issuer, Bearer: st.Bearer, UserName: st.UserName, Tags: st.Tags, TLSFirst: st.TLSFirst,
		Proxy: st.Proxy,
	}
	if st.WebSocket {
		c.Type = auth.LeafnodeWS
	}
	if st.TLS != nil {
		c.TLSVersion, c.TLSCipher = st.TLS.Version, st.TLS.CipherSuite
	}
	if c.IsOpen() {
		c.leaf = l
	}
	return c
}

func leafInterest(l session.Leaf) (list []Interested) {
	for _, sub := range l.Subscriptions() {
		list = append(list, inspectSubscription(sub))
	}
	return list
}

func (ev *events) emitLeaf(e Event, l session.Leaf) {
	e.Connection = leafSnapshot(l)
	ev.emit(e, nil)
}

func (ev *events) LeafConnected(l session.Leaf, account string) {
	ev.emitLeaf(Event{Kind: Connected, Account: account}, l)
}

func (ev *events) LeafAuthFailed(l session.Leaf, account string, reason session.Reason, text string) {
	ev.emitLeaf(Event{Kind: Refused, Account: account, Reason: CloseReason(reason), Text: text}, l)
}

func (ev *events) LeafDisconnected(l session.Leaf, account string) (removed func()) {
	last := leafSnapshot(l)
	ev.emit(Event{Kind: Disconnected, Account: account, Connection: last}, nil)
	return func() { ev.closed.add(last) }
}

func (ev *events) LeafAborted(l session.Leaf) (removed func()) {
	last := leafSnapshot(l)
	return func() { ev.closed.add(last) }
}
