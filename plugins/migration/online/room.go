package online

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/internal/base/bytesize"
	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/migration/transfer"
)

// This file checks that the new side has room for all streams together.

// demand is what a stream has yet to take on the new side, for each of its replicas.
type demand struct {
	stream          *StreamPlan
	description     string
	isNew           bool
	reserved, bytes int64
	room            []transfer.Room // see transfer.CheckResponse
}

// demandOf returns the demand of a stream that has a copy, or nil.
func (a *account) demandOf(p *StreamPlan, original, copied *streamInfo) demand {
	d := demand{
		stream: p, description: a.describe(p.Name), isNew: copied == nil,
		reserved: max(original.config.MaxBytes, 0), bytes: int64(original.State.Bytes),
	}
	if copied != nil {
		d.reserved = max(d.reserved-max(copied.config.MaxBytes, 0), 0)
		d.bytes = max(d.bytes-int64(copied.State.Bytes), 0)
	}
	return d
}

// discountOrphans takes the copies of deleted originals out of an account's number of streams, because they are deleted
// before any copy is created.
func (a *account) discountOrphans(account *api.AccountInfo, originals, existing *listing[*streamInfo]) {
	for name, s := range existing.found {
		_, absent := originals.absent[name]
		hasOriginal := absent || originals.found[name] != nil || slices.Contains(a.migration.options.Exclude, name)
		if hasOriginal || s.config.Metadata[metakey.Origin] == "" {
			continue
		}
		account.Usage.Streams--
		tierName := fmt.Sprint("R", s.config.Replicas)
		if tier, ok := account.Tiers[tierName]; ok {
			tier.Streams--
			account.Tiers[tierName] = tier
		}
	}
}

// accountShortages returns the limits of an account, or of its tiers, that some streams would exceed.
func accountShortages(streams []*StreamPlan, account *api.AccountInfo) (all []string) {
	if len(account.Tiers) == 0 {
		return shortages(streams, &account.Usage, "", func(s *StreamPlan) int { return max(s.Replicas, 1) })
	}
	for replicas := 1; replicas <= maxReplicas; replicas++ {
		name := fmt.Sprint("R", replicas)
		inTier := slices.DeleteFunc(slices.Clone(streams), func(s *StreamPlan) bool { return s.Replicas != replicas })
		if tier, ok := account.Tiers[name]; ok {
			all = append(all, shortages(inTier, &tier, " in the tier "+name, func(*StreamPlan) int { return 1 })...)
		}
	}
	return all
}

const maxReplicas = 5

// shortages checks one set of limits, against which each stream counts some number of times.
func shortages(streams []*StreamPlan, u *api.Usage, where string, times func(*StreamPlan) int) (all []string) {
	check := func(storage string, limit int64, used, reserved uint64) {
		var moreUsed, moreReserved float64 // max_bytes may be near the largest integer
		for _, s := range streams {
			if s.Storage == storage {
				moreUsed += float64(s.demand.bytes) * float64(times(s))
				moreReserved += float64(s.demand.reserved) * float64(times(s))
			}
		}
		needed := max(float64(used)+moreUsed, float64(reserved)+moreReserved)
		if limit >= 0 && moreUsed+moreReserved > 0 && needed > float64(limit) {
			all = append(all, fmt.Sprintf("the streams use or reserve %s of %s storage%s, and the new side allows %s: "+
				"raise the account's limit, or lower max_bytes",
				bytesize.Format(uint64(min(needed, 1<<63))), storage, where, bytesize.Format(uint64(limit))))
		}
	}
	check("file", u.Limits.MaxStorage, u.Storage, u.ReservedStorage)
	check("memory", u.Limits.MaxMemory, u.Memory, u.ReservedMemory)
	count := u.Streams
	for _, s := range streams {
		if s.demand.isNew {
			count++
		}
	}
	if limit := u.Limits.MaxStreams; limit > 0 && count > max(limit, u.Streams) {
		all = append(all, fmt.Sprintf("the new side allows %d streams%s, not %d", limit, where, count))
	}
	return all
}

// serverShortages places the streams of all accounts on the servers, and returns those that find no room.
func serverShortages(streams []*StreamPlan) (all []string) {
	for _, storage := range []string{"file", "memory"} {
		limited := slices.DeleteFunc(slices.Clone(streams), func(s *StreamPlan) bool {
			return s.Storage != storage || len(s.demand.room) == 0
		})
		if len(limited) == 0 {
			continue
		}
		var unreserved, unused []int64
		for _, room := range limited[0].demand.room {
			unreserved, unused = append(unreserved, room.Unreserved), append(unused, room.Unused)
		}
		left := pack(limited, unreserved, func(s *StreamPlan) int64 { return s.demand.reserved })
		if left == nil {
			left = pack(limited, unused, func(s *StreamPlan) int64 { return s.demand.bytes })
		}
		for _, s := range left {
			s.Status = statusBlocked
			all = append(all, fmt.Sprintf("%s: beside the other streams, the new side's servers have no room for "+
				"the %s that it uses or reserves: raise their limit of %s storage, or lower max_bytes",
				s.demand.description, bytesize.Format(uint64(max(s.demand.reserved, s.demand.bytes))), storage))
		}
	}
	return all
}

// pack gives the largest streams the servers with the most free bytes, and returns the streams that are left.
func pack(streams []*StreamPlan, free []int64, size func(*StreamPlan) int64) (left []*StreamPlan) {
	slices.SortStableFunc(streams, func(a, b *StreamPlan) int { return cmp.Compare(size(b), size(a)) })
	for _, s := range streams {
		slices.Sort(free)
		chosen := free[max(len(free)-max(s.Replicas, 1), 0):]
		if size(s) > max(chosen[0], 0) {
			left = append(left, s)
			continue
		}
		for i := range chosen {
			chosen[i] -= size(s)
		}
	}
	return left
}
