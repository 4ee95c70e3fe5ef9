package backend

import (
	"encoding/json"
	"slices"

	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/internal/base/transfer"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// transferPage is what STREAM.TRANSFERS and TRANSFERZ have in common.
type transferPage struct {
	Total     int               `json:"total"`
	Transfers []transfer.Report `json:"transfers"`
}

// listTransfers lists the transfers of one of the user's streams.
func listTransfers(r *request) (any, error) {
	stream, offset := r.name("stream"), r.offset()
	if r.problem != nil {
		return nil, r.problem
	}
	var response struct {
		api.Response
		transferPage
	}
	err := r.conn.JetStream(r, "STREAM.TRANSFERS."+stream, map[string]int{"offset": offset}, &response)
	return list[transfer.Report]{Total: response.Total, Rows: cut(response.Transfers, 0, rowsPerPage)}, err
}

// listAnyTransfers lists the transfers of any account's stream on the server that the parameter "server" names.
func listAnyTransfers(r *request) (any, error) {
	if r.text("account") == "" {
		r.note(invalid("the account is missing"))
	}
	options := map[string]any{
		"account": r.text("account"), "stream": r.name("stream"), "sort": "status", "limit": rowsPerPage,
	}
	server, err := onlineServer(r)
	if err != nil {
		return nil, err
	}
	return askServer[json.RawMessage](r, server.Server.ID, admin.Transferz.Name(), options)
}

// checkTransfers names the first stalled transfers. A server that cannot say gives only a warning,
// because the other checks find one that does not respond.
func (h *clusterHealth) checkTransfers(r *request, online []serverRow) {
	options := map[string]any{"sort": "status", "limit": rowsPerPage}
	reports := askServers[transferPage](r, online, admin.Transferz.Name(), options)
	h.Warnings = append(h.Warnings, warningsOf(reports)...)
	var names []string
	for _, report := range reports {
		for _, t := range report.data.Transfers {
			if name := transfer.Title(t.Status); t.Stalled && !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	if len(names) > 0 {
		h.Problems = append(h.Problems, "Stalled transfers: "+someOf(names, len(names)))
	}
}
