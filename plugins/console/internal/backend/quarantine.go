package backend

import (
	"net/http"
	"slices"

	"github.com/trellismq/trellis/plugins/host/observe"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

type quarantineRow struct {
	*message
	Server  string `json:"server"`
	Account string `json:"account,omitempty"`
	On      string `json:"on"`
	Reason  string `json:"reason"`
}

// listQuarantine lists the messages on which a transform has failed, the newest first.
func listQuarantine(r *request) (any, error) {
	offset := r.offset()
	if r.problem != nil {
		return nil, r.problem
	}
	ask := tenantQuarantine
	if r.identity.System {
		ask = systemQuarantine
	}
	reports, warnings, err := ask(r)
	var rows []quarantineRow
	for _, report := range reports {
		for _, q := range report.Quarantined {
			failed := api.StoredMsg{Time: q.Time, Subject: q.Subject, Header: q.Header, Data: q.Payload}
			m := newMessage(&failed, previewSize)
			m.Reply = q.Reply
			rows = append(rows, quarantineRow{m, report.Server, q.Account, q.On, q.Reason})
		}
	}
	slices.SortStableFunc(rows, func(a, b quarantineRow) int { return b.Time.Compare(a.Time) })
	return list[quarantineRow]{Total: len(rows), Rows: cut(rows, offset, rowsPerPage), Warnings: warnings}, err
}

// systemQuarantine asks each server by itself, so that it also reaches those of other clusters.
func systemQuarantine(r *request) (reports []observe.Report, warnings []string, err error) {
	request := observe.Named{Name: fullName(r.text("owner"), r.text("name"))}
	lists, err := askAll[[]observe.Quarantined](r, observe.Quarantine.Name(), request)
	for _, l := range lists {
		reports = append(reports, observe.Report{Server: l.server.Server.Name, Quarantined: l.data})
	}
	return reports, warningsOf(lists), err
}

func tenantQuarantine(r *request) (reports []observe.Report, warnings []string, err error) {
	if !r.identity.Tenant {
		return nil, nil, failure(http.StatusForbidden, "this needs a user of the system account, or of a tenant")
	}
	if owner := r.text("owner"); owner != "" && owner != r.identity.Account {
		return nil, nil, errNotSystem
	}
	response, err := askAsTenant(r, observe.Quarantine.Name(), observe.Request{Name: r.text("name")})
	return response.Servers, response.QuarantineWarnings(), err
}
