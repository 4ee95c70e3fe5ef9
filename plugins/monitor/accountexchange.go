package monitor

import (
	"time"

	"github.com/trellismq/trellis/core/account/exchange"
	"github.com/trellismq/trellis/core/broker"
)

// MappingShare is one destination of a mapping, with its cumulative weight.
type MappingShare struct {
	Subject string `json:"subject"`
	Weight  int    `json:"weight"`
	Cluster string `json:"cluster,omitempty"`
}

// ExportInfo describes an export.
type ExportInfo struct {
	Subject          string        `json:"subject"`
	Type             string        `json:"type"`
	ResponseType     string        `json:"response_type,omitempty"`
	Threshold        time.Duration `json:"response_threshold,omitempty"`
	Latency          *LatencyInfo  `json:"service_latency,omitempty"`
	TokenPosition    int           `json:"account_token_position,omitempty"`
	AllowTrace       bool          `json:"allow_trace,omitempty"`
	ApprovedAccounts []string      `json:"approved_accounts,omitempty"`
	TokenRequired    bool          `json:"token_req,omitempty"`
	// Revoked maps importers to the time up to which their activation tokens are revoked.
	Revoked map[string]time.Time `json:"revoked_activations,omitempty"`
}

// LatencyInfo describes the latency tracking of a service. Sampling is a percentage, or the word headers.
type LatencyInfo struct {
	Sampling any    `json:"sampling"`
	Results  string `json:"results"`
}

// ImportInfo describes an import.
type ImportInfo struct {
	Subject      string       `json:"subject"`
	Account      string       `json:"account"`
	To           string       `json:"to,omitempty"`
	LocalSubject string       `json:"local_subject,omitempty"`
	Type         string       `json:"type"`
	AllowTrace   bool         `json:"allow_trace,omitempty"`
	Invalid      bool         `json:"invalid"`
	Share        bool         `json:"share"`
	Tracking     bool         `json:"tracking"`
	Latency      *LatencyInfo `json:"latency,omitempty"`
}

// sampledByHeaders is the sampling of a service whose requests' headers decide.
const sampledByHeaders = "headers"

func latencyInfo(l *exchange.Latency) *LatencyInfo {
	switch {
	case l == nil:
		return nil
	case l.Sampling == 0:
		return &LatencyInfo{Sampling: sampledByHeaders, Results: l.Subject}
	}
	return &LatencyInfo{Sampling: l.Sampling, Results: l.Subject}
}

var responseTypes = map[exchange.Response]string{
	exchange.Single: "Singleton", exchange.Several: "Streamed", exchange.Chunked: "Chunked",
}

func exportInfos(exports []*exchange.Export) []ExportInfo {
	var infos []ExportInfo
	for _, e := range exports {
		info := ExportInfo{
			Subject: e.Subject, Type: e.Kind.String(), TokenPosition: e.TokenPosition, AllowTrace: e.AllowTrace,
			Latency: latencyInfo(e.Latency), ApprovedAccounts: e.Accounts,
		}
		if e.Kind == exchange.Services {
			info.ResponseType, info.Threshold = responseTypes[e.Response], e.Threshold
		}
		if e.Guard != nil {
			info.TokenRequired = true
			info.Revoked = make(map[string]time.Time, len(e.Guard.Revoked))
			for importer, at := range e.Guard.Revoked {
				info.Revoked[importer] = encodableTime(at.Unix())
			}
		}
		infos = append(infos, info)
	}
	return infos
}

func importInfos(imports *exchange.Imports) []ImportInfo {
	if imports == nil {
		return nil
	}
	var infos []ImportInfo
	for _, s := range imports.Streams {
		infos = append(infos, ImportInfo{
			Subject:      s.Subject,
			Account:      s.Account,
			LocalSubject: s.Local,
			Type:         s.Kind.String(),
			AllowTrace:   s.AllowTrace,
		})
	}
	for _, s := range imports.Services {
		infos = append(infos, ImportInfo{
			Subject: s.Subject, Account: s.Account, To: s.Local, LocalSubject: s.Local, Type: s.Kind.String(),
			Share: s.Share, Latency: latencyInfo(s.Export.Latency),
		})
	}
	return infos
}

func mappingShares(a *broker.AccountState) map[string][]MappingShare {
	shares := make(map[string][]MappingShare)
	for _, m := range a.Mappings {
		for _, d := range m.Shares() {
			shares[m.Source()] = append(shares[m.Source()], MappingShare{
				Subject: d.Subject, Weight: d.Weight, Cluster: d.Cluster,
			})
		}
	}
	return shares
}
