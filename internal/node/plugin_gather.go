package node

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/internal/observe"
	"github.com/trellismq/trellis/plugins/transforms"
)

// gatherTimeout is how long a server waits for the reports of the others. It is shorter than the lease of a tap, so
// that one silent server does not end the taps on the rest.
const gatherTimeout = 3 * time.Second

// gather serves a request about the cluster. A server that gives no report is listed with an error.
func (p pluginControl) gather(ctx context.Context, verb string, r observe.Request) (*observe.Response, error) {
	r.Scope = observe.Server
	own, err := p.report(verb, r)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, gatherTimeout)
	defer cancel()
	reports, err := p.askPeers(ctx, verb, r)
	if err != nil {
		return nil, err
	}
	for i := range reports { // a server of an older version ignores the tenant
		reports[i].Plugins = ownedBy(r.Tenant, reports[i].Plugins)
	}
	return p.clusterResponse(append(reports, own)), nil
}

// clusterResponse orders the reports, and adds one for each server that is known to be offline.
func (p pluginControl) clusterResponse(reports []observe.Report) *observe.Response {
	for _, name := range p.metaGroup().Members() {
		if !slices.ContainsFunc(reports, func(r observe.Report) bool { return r.Server == name }) {
			reports = append(reports, observe.Report{Server: name, Error: "offline"})
		}
	}
	slices.SortFunc(reports, func(a, b observe.Report) int { return strings.Compare(a.Server, b.Server) })
	return &observe.Response{Servers: reports}
}

// observeFor serves a request of a user, about the transforms that the user's account has deployed.
func (p pluginControl) observeFor(ctx context.Context, verb string, user broker.Grant, body []byte) (any, error) {
	var r observe.Request
	if err := json.Unmarshal(body, &r); err != nil && len(body) > 0 {
		return nil, fmt.Errorf("invalid request: %w", err)
	}
	if user.Account == p.broker.SystemAccount() {
		return p.gather(ctx, verb, r)
	}
	if r.Tenant != "" && r.Tenant != user.Account {
		return nil, errors.New("only a user of the system account may name another account")
	}
	r.Tenant = user.Account
	response, err := p.gather(ctx, verb, r)
	if err != nil {
		return nil, err
	}
	visible := transforms.VisibleTo(user.Permissions)
	for i := range response.Servers {
		response.Servers[i].Withhold(visible)
	}
	return response, nil
}

// routedServers returns the names of the servers that this one has a route to, by ID.
func (n *Node) routedServers() map[string]string {
	servers := make(map[string]string)
	if router := n.Router(); router != nil {
		for _, s := range router.Servers() {
			servers[s.ID] = s.Name
		}
	}
	return servers
}

// peerReply is a response to askPeers.
type peerReply struct {
	id   string
	body []byte
}

// askPeers returns a report for each of the other servers. It waits for them until ctx ends.
func (p pluginControl) askPeers(ctx context.Context, verb string, r observe.Request) ([]observe.Report, error) {
	waiting, account := p.routedServers(), p.broker.SystemAccount()
	if len(waiting) == 0 {
		return nil, nil
	}
	body, err := json.Marshal(r)
	if err != nil {
		return nil, err
	}
	var reports []observe.Report
	giveUp := func(id, why string) {
		reports = append(reports, observe.Report{Server: waiting[id], ID: id, Error: why})
		delete(waiting, id)
	}
	for id := range waiting {
		if account == "" {
			giveUp(id, "cannot be asked without a system account")
		} else if !p.broker.Interested(account, serverRequest(id, verb)) {
			giveUp(id, "does not serve this request; it is starting, or has an older version")
		}
	}
	if len(waiting) == 0 {
		return reports, nil
	}
	replies, done, err := p.request(slices.Collect(maps.Keys(waiting)), verb, body)
	if err != nil {
		return nil, fmt.Errorf("asking the other servers: %w", err)
	}
	defer done()
	for len(waiting) > 0 && ctx.Err() == nil {
		select {
		case reply := <-replies:
			if name, expected := waiting[reply.id]; expected {
				reports = append(reports, decodeReport(name, reply))
				delete(waiting, reply.id)
			}
		case <-ctx.Done():
		}
	}
	for id := range waiting {
		giveUp(id, "no response")
	}
	return reports, nil
}

func serverRequest(id, verb string) string { return "$SYS.REQ.SERVER." + id + "." + verb }

// request sends a request to each of the servers. The caller must call done.
func (p pluginControl) request(ids []string, verb string, body []byte) (_ <-chan peerReply, done func(), _ error) {
	inbox := "$SYS._INBOX." + rand.Text() + "."
	replies := make(chan peerReply, len(ids))
	service, err := p.broker.NewService(broker.ServiceOptions{Name: "plugins", Handle: func(m *broker.Message) {
		select {
		case replies <- peerReply{strings.TrimPrefix(string(m.Subject), inbox), bytes.Clone(m.Body())}:
		default: // more replies than requests
		}
	}})
	if err != nil {
		return nil, nil, err
	}
	account := p.broker.SystemAccount()
	err = service.Subscribe(account, inbox+"*", "")
	for i := 0; i < len(ids) && err == nil; i++ {
		err = service.Publish(account, serverRequest(ids[i], verb), inbox+ids[i], nil, body)
	}
	if err != nil {
		service.Close()
		return nil, nil, err
	}
	return replies, service.Close, nil
}

func decodeReport(server string, reply peerReply) observe.Report {
	var response struct {
		Data  observe.Report
		Error *struct{ Description string }
	}
	if err := json.Unmarshal(reply.body, &response); err != nil {
		response.Data = observe.Report{Error: "invalid response: " + err.Error()}
	} else if response.Error != nil {
		response.Data.Error = response.Error.Description
	}
	response.Data.Server, response.Data.ID = server, reply.id
	return response.Data
}
