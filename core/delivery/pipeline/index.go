package pipeline

import (
	"slices"
	"strings"
)

// accountIndex has the stages of one hook by account, so that a message costs nothing for other tenants' stages.
type accountIndex struct {
	common   []Stage            // for the accounts without stages of their own
	byTenant map[string][]Stage // each list includes the common stages
}

// add appends a stage to the lists of the accounts that it may apply to.
func (x *accountIndex) add(s Stage) {
	tenant, _ := s.Tenant()
	isPattern := strings.Contains(tenant, "*") // the operator can name the pattern of a template as the owner
	if tenant == "" || isPattern {
		x.common = append(x.common, s)
		for name, stages := range x.byTenant {
			x.byTenant[name] = append(stages, s)
		}
		return
	}
	if x.byTenant == nil {
		x.byTenant = make(map[string][]Stage)
	}
	x.byTenant[tenant] = append(slices.Clip(x.of(tenant)), s)
}

func (x *accountIndex) of(account string) []Stage {
	if stages, isTenant := x.byTenant[account]; isTenant {
		return stages
	}
	return x.common
}
