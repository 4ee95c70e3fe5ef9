package node

import (
	"time"

	"github.com/trellismq/trellis/plugins/host/observe"
	"github.com/trellismq/trellis/plugins/transforms"
)

// quarantineRequest returns what each server is asked for a request about the cluster's quarantine.
func (p pluginControl) quarantineRequest(r observe.Request) observe.Request {
	total := observe.MaxQuarantineBytes
	if r.Tenant != "" {
		total = observe.MaxTenantQuarantineBytes
	}
	r.MaxBytes = total / (len(p.routedServers()) + 1)
	return r
}

// quarantineTimeout is how long a server waits for the others. The operator gets several megabytes from each.
func quarantineTimeout(r observe.Request) time.Duration {
	if r.Tenant != "" {
		return gatherTimeout
	}
	return 10 * time.Second
}

// reportQuarantine adds the quarantined messages of the transform that a request names.
func (p pluginControl) reportQuarantine(report *observe.Report, r observe.Request) {
	var kept []transforms.Quarantined
	var unknown error
	if r.Tenant == "" {
		kept, unknown = p.transforms.Quarantine(transformName(r))
	} else {
		kept, report.Withheld, unknown = p.transforms.TenantQuarantine(transformName(r), r.Tenant)
	}
	report.Found = unknown == nil
	for _, q := range kept {
		report.Quarantined = append(report.Quarantined, observe.Quarantined(q))
	}
	if r.MaxBytes > 0 {
		report.LimitQuarantine(r.MaxBytes)
	}
}
