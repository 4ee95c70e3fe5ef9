package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/requester"
	"github.com/trellismq/trellis/plugins/host/observe"
	"github.com/trellismq/trellis/plugins/transforms"
)

// gatherTimeout is how long a server waits for the reports of the others. It is shorter than the lease of a tap, so
// that one silent server does not end the taps on the rest.
const gatherTimeout = 3 * time.Second

// gather serves a request about the cluster. A server that gives no report is listed with an error.
func (p pluginControl) gather(ctx context.Context, verb string, r observe.Request) (*observe.Response, error) {
	r.Scope = observe.Server
	timeout := gatherTimeout
	if verb == observe.Quarantine.Name() {
		r = p.quarantineRequest(r)
		timeout = quarantineTimeout(r)
	}
	own, err := p.report(verb, r)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	reports, err := p.askPeers(ctx, verb, r)
	if err != nil {
		return nil, err
	}
	reports = append(reports, own)
	hasPlugin := func(r observe.Report) bool { return r.Found || len(r.Plugins) > 0 }
	if r.Tenant != "" && !slices.ContainsFunc(reports, hasPlugin) { // a removed account may still have transforms
		if err := p.checkAccountName(r.Tenant); err != nil {
			return nil, err
		}
	}
	if verb == observe.Quarantine.Name() { // or an empty response would pass for one without failures
		reports = withUnreached(reports, p.unreachedServers())
	}
	return p.clusterResponse(reports), nil
}

// withUnreached adds a report for each of the named servers that has none.
func withUnreached(reports []observe.Report, names []string) []observe.Report {
	for _, name := range names {
		if !slices.ContainsFunc(reports, func(r observe.Report) bool { return r.Server == name }) {
			reports = append(reports, observe.Report{Server: name, Error: "not connected"})
		}
	}
	return reports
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
	var subjects []string
	for id := range waiting {
		switch subject := serverRequest(id, verb); {
		case account == "":
			giveUp(id, "cannot be asked without a system account")
		case !p.broker.Interested(account, subject):
			giveUp(id, "does not serve this request; it is starting, or has an older version")
		default:
			subjects = append(subjects, subject)
		}
	}
	if len(subjects) == 0 {
		return reports, nil
	}
	requests := p.serverRequester()
	defer requests.Close()
	replies, err := requests.Gather(ctx, account, subjects, body)
	if err != nil {
		return nil, fmt.Errorf("asking the other servers: %w", err)
	}
	for id, name := range waiting {
		if reply, found := replies[serverRequest(id, verb)]; found {
			reports = append(reports, decodeReport(name, id, reply))
		} else {
			giveUp(id, "no response")
		}
	}
	return reports, nil
}

func serverRequest(id, verb string) string { return "$SYS.REQ.SERVER." + id + "." + verb }

// serverRequester returns a requester for the other servers. The caller must close it.
func (n *Node) serverRequester() *requester.Requester {
	return &requester.Requester{
		Broker: func() *broker.Broker { return n.broker }, Name: "plugins", InboxPrefix: "$SYS._INBOX.",
	}
}

func decodeReport(server, id string, body []byte) observe.Report {
	var response struct {
		Data  observe.Report
		Error *struct{ Description string }
	}
	err := json.Unmarshal(body, &response)
	report := response.Data
	if err != nil {
		report = observe.Report{Error: "invalid response: " + err.Error()}
	} else if response.Error != nil {
		report.Error = response.Error.Description
	}
	report.Server, report.ID = server, id
	return report
}
