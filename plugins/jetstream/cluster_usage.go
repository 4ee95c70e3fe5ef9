package jetstream

import (
	"context"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/internal/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// Each stream counts once towards its account's usage, on its leader. A tier's limit applies to the bytes of one
// replica. A limit without tiers applies to those of all replicas.

const maxReplicas = 5

// tieredBytes counts the bytes of single replicas, indexed by their streams' number of replicas.
type tieredBytes [maxReplicas + 1]storageBytes

// clusterUsage is an account's usage in a cluster.
type clusterUsage struct {
	led    tieredBytes // by the streams that this server leads
	remote tieredBytes // as the other servers last reported it
}

func tierName(replicas int) string { return "R" + strconv.Itoa(replicas) }

func tierIndex(replicas int) int { return min(max(replicas, 1), maxReplicas) }

// replicasOfTier returns the number in a tier's name, or 0.
func replicasOfTier(tier string) int {
	replicas, err := strconv.Atoi(strings.TrimPrefix(tier, "R"))
	if err != nil || replicas < 1 || replicas > maxReplicas {
		return 0
	}
	return replicas
}

// setLed moves a stream's part of the usage from old bytes in its last tier to the given bytes in its current one.
func (s *stream) setLed(old, bytes int64) {
	c, led := s.Config(), &s.account.cluster.led
	if tier := tierIndex(c.Replicas); tier != s.ledTier {
		led[s.ledTier][c.Storage].Add(-old)
		s.ledTier = tier
		old = 0
	}
	led[s.ledTier][c.Storage].Add(bytes - old)
}

// against returns the bytes that count against the limit for a stream, with extra bytes in each of its replicas.
func (u *clusterUsage) against(c *api.StreamConfig, tiered bool, extra int64) (bytes int64) {
	inTier := func(replicas int) int64 {
		return u.led[replicas][c.Storage].Load() + u.remote[replicas][c.Storage].Load()
	}
	if tiered {
		return inTier(tierIndex(c.Replicas)) + extra
	}
	for replicas := 1; replicas <= maxReplicas; replicas++ {
		bytes += int64(replicas) * inTier(replicas)
	}
	return bytes + int64(tierIndex(c.Replicas))*extra
}

// reservedByOthers counts the other streams in a stream's tier, and the bytes that those of its storage type reserve.
func (c *cluster) reservedByOthers(a *account, config *api.StreamConfig) (streams int, bytes int64) {
	tiered := a.limits.Load().Tiers != nil
	for _, other := range c.Meta.Unsorted(a.name) {
		if other.Name == config.Name || tiered && other.Replicas != max(config.Replicas, 1) {
			continue
		}
		streams++
		if other.Memory == (config.Storage == api.MemoryStorage) {
			bytes = addSaturating(bytes, chargedBytes(other.MaxBytes, other.Replicas, tiered))
		}
	}
	return streams, bytes
}

const maxBytes = 1<<63 - 1

// chargedBytes returns what a reservation in each replica counts against an account's limit.
func chargedBytes(bytes int64, replicas int, tiered bool) int64 {
	if tiered {
		return bytes
	}
	factor := int64(tierIndex(replicas))
	return min(bytes, maxBytes/factor) * factor
}

func addSaturating(a, b int64) int64 { return min(a, maxBytes-b) + b }

// localUsage returns this server's periodic report.
func (c *cluster) localUsage() (all []meta.Usage) {
	for _, a := range c.js.enabledAccounts() {
		for replicas := 1; replicas <= maxReplicas; replicas++ {
			if u := a.ledUsage(replicas); u.Memory != 0 || u.File != 0 {
				all = append(all, u)
			}
		}
	}
	return all
}

func (a *account) ledUsage(replicas int) meta.Usage {
	led := &a.cluster.led[replicas]
	return meta.Usage{
		Account: a.name, Tier: tierName(replicas),
		Memory: led[api.MemoryStorage].Load(), File: led[api.FileStorage].Load(),
	}
}

// remoteUsage keeps the sums of the other servers' reports, for accounts that are enabled later.
type remoteUsage struct {
	mu        sync.Mutex // also held while the sums are passed to an account
	byAccount map[string][]meta.Usage
}

// setRemoteUsage receives the sums of the other servers' reports for an account.
func (c *cluster) setRemoteUsage(name string, tiers []meta.Usage) {
	u := &c.remoteUsage
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.byAccount == nil {
		u.byAccount = make(map[string][]meta.Usage)
	}
	u.byAccount[name] = tiers
	if len(tiers) == 0 {
		delete(u.byAccount, name)
	}
	c.js.account(name).setRemoteUsage(tiers)
}

// restoreRemoteUsage gives a newly enabled account the sums that have arrived before.
func (c *cluster) restoreRemoteUsage(name string) {
	u := &c.remoteUsage
	u.mu.Lock()
	defer u.mu.Unlock()
	c.js.account(name).setRemoteUsage(u.byAccount[name])
}

// setRemoteUsage does nothing for a nil account.
func (a *account) setRemoteUsage(tiers []meta.Usage) {
	if a == nil {
		return
	}
	var sums [maxReplicas + 1]meta.Usage
	for _, u := range tiers {
		sums[replicasOfTier(u.Tier)].Memory += u.Memory
		sums[replicasOfTier(u.Tier)].File += u.File
	}
	for replicas, sum := range sums {
		a.cluster.remote[replicas][api.MemoryStorage].Store(sum.Memory)
		a.cluster.remote[replicas][api.FileStorage].Store(sum.File)
	}
}

// serverUsage is one server's exact part of an account's info.
type serverUsage struct {
	Tiers [maxReplicas + 1]meta.Usage `json:"tiers"` // by number of replicas
	Calls api.Calls                   `json:"calls"`
}

func (c *cluster) accountUsage(_ context.Context, name *string) (u serverUsage) {
	a := c.js.account(*name)
	if a == nil {
		return u
	}
	u.Calls = api.Calls{Total: a.calls.total.Load(), Errors: a.calls.errors.Load()}
	for replicas := 1; replicas <= maxReplicas; replicas++ {
		u.Tiers[replicas] = a.ledUsage(replicas)
	}
	for _, s := range a.sortedStreams() {
		for _, consumer := range s.consumers.Visible() {
			tier, _ := s.consumerLimits(consumer.Config().Replicas)
			u.Tiers[tier].Consumers++
		}
	}
	return u
}

// gatherUsage asks all online servers.
func (c *cluster) gatherUsage(ctx context.Context, account string) []serverUsage {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	servers := c.Meta.Servers()
	all := make([]serverUsage, len(servers))
	var calls sync.WaitGroup
	var failed atomic.Int64
	for i, server := range servers {
		if !c.online(server.Name) {
			continue
		}
		calls.Go(func() {
			var err error
			all[i], err = c.calls.usage.Call(ctx, server.Name, &account)
			if err != nil {
				failed.Add(1)
			}
		})
	}
	calls.Wait()
	if failed.Load() > 0 {
		c.js.Log.Debug("Some servers have not reported their usage", "account", account, "servers", failed.Load())
	}
	return all
}

// clusterAccountInfo handles INFO on the meta leader. Used bytes are those of all replicas.
func (r *request) clusterAccountInfo(response *api.AccountInfoResponse) error {
	c, limits := r.js.cluster, r.account.limits.Load()
	info := &api.AccountInfo{
		Usage: api.Usage{Limits: limits.Limits}, Domain: r.js.Domain, API: api.Calls{Level: api.Level},
	}
	var tiers [maxReplicas + 1]api.Usage
	for _, server := range c.gatherUsage(r, r.accountName) {
		info.API.Total += server.Calls.Total
		info.API.Errors += server.Calls.Errors
		for replicas, u := range server.Tiers {
			tiers[replicas].Memory += uint64(u.Memory) * uint64(replicas)
			tiers[replicas].Storage += uint64(u.File) * uint64(replicas)
			tiers[replicas].Consumers += int(u.Consumers)
		}
	}
	for _, a := range c.Meta.List(r.accountName) {
		tier, reserved := &tiers[tierIndex(a.Replicas)], chargedBytes(a.MaxBytes, a.Replicas, limits.Tiers != nil)
		tier.Streams++
		if a.Memory {
			tier.ReservedMemory += uint64(reserved)
		} else {
			tier.ReservedStorage += uint64(reserved)
		}
	}
	if limits.Tiers != nil {
		info.Tiers = make(map[string]api.Usage)
		for name, l := range limits.Tiers {
			info.Tiers[name] = api.Usage{Limits: l}
		}
	}
	for replicas, u := range tiers {
		info.Memory += u.Memory
		info.ReservedMemory += u.ReservedMemory
		info.Storage += u.Storage
		info.ReservedStorage += u.ReservedStorage
		info.Streams += u.Streams
		info.Consumers += u.Consumers
		if limits.Tiers != nil && (u.Streams > 0 || u.Consumers > 0) {
			u.Limits = limits.Tiers[tierName(replicas)]
			info.Tiers[tierName(replicas)] = u
		}
	}
	response.AccountInfo = info
	return nil
}
