package deploy

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/deployments/rollout"
)

// This file keeps the operator from taking the answer about one owner for that about another.

// checkOwner refuses an account that cannot exist. A removed account passes while it has records.
func (s *Service) checkOwner(ctx context.Context, manager *rollout.Manager, owner string) error {
	unknown := s.CheckAccount(owner)
	if unknown == nil {
		return nil
	}
	manager.Refresh(ctx)
	for _, r := range manager.Records() {
		if r.Owner == owner {
			return nil
		}
	}
	if strings.Contains(owner, "*") {
		return errPattern(owner)
	}
	return &api.Error{Code: api.NotFound, Description: unknown.Error()}
}

func errPattern(owner string) error {
	return invalid("the owner %.100q is a pattern: name one account at a time", owner)
}

// addNamesakes names the tenants that run a transform of some name, in the answer about the operator's own.
func addNamesakes(manager *rollout.Manager, name string, result *api.Result, err error) error {
	var tenants []string
	for _, r := range manager.Records() {
		if r.Name == name && r.Owner != "" && r.Current() != nil {
			tenants = append(tenants, r.Owner)
		}
	}
	slices.Sort(tenants)
	tenants = tenants[:min(len(tenants), api.MaxNamesakes)]
	if result != nil {
		result.Namesakes = tenants
	}
	failure, ok := errors.AsType[*api.Error](err)
	if !ok || failure.Code != api.NotFound {
		return err
	}
	named := *failure
	named.Namesakes = tenants
	return &named
}
