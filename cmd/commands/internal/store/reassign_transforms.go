package store

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/plugins/deployments/rollout"
	"github.com/trellismq/trellis/sdk/storage"
)

// checkTransformsFollow fails if a transform applies to the streams only in their former account. It may be a mask.
func (s *storeSet) checkTransformsFollow(ctx context.Context, from, to string) error {
	covers := func(accounts []string, name string) bool {
		t := s.options.AccountTemplate(name)
		return len(accounts) == 0 || slices.Contains(accounts, name) || t != nil && slices.Contains(accounts, t.Match)
	}
	var names []string
	note := func(name string, accounts []string) {
		if covers(accounts, from) && !covers(accounts, to) {
			names = append(names, name)
		}
	}
	for _, t := range s.options.Transforms {
		note(t.Name, t.Accounts)
	}
	for _, opened := range s.open {
		session, _ := opened.Session()
		err := storage.EachDocument(ctx, session, func(d *storage.Document) error {
			if !rollout.IsRecordKey(d.Key) {
				return nil
			}
			var r rollout.Record
			err := json.Unmarshal(d.Value, &r)
			if err == nil && len(r.History) > 0 && r.Current() != nil {
				note(r.Key(), deployedAccounts(&r))
			}
			return err
		})
		if err != nil {
			return fmt.Errorf("reading the deployed transforms in store %q: %w", opened.Name(), err)
		}
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	return fmt.Errorf("these transforms apply to account %q, but not to %q: %s. Readers would get what they hide, so "+
		"nothing was moved. Give them to the new account too, or add --ignore-transforms",
		from, to, printable.List(slices.Compact(names)))
}

// deployedAccounts returns the accounts of a deployed transform, or none if it applies to all.
func deployedAccounts(r *rollout.Record) []string {
	if r.Owner != "" {
		return []string{r.Owner}
	}
	return r.Current().Accounts()
}
