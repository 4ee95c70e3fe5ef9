package jetstream

import (
	"context"
	"strconv"
	"sync"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

// Each stream counts once towards its account's usage: by its frontend if this server leads it, and otherwise by the
// reports that the meta package keeps. A tier's limit applies to the bytes of one replica. A limit without tiers
// applies to those of all replicas.

const maxReplicas = meta.MaxReplicas

// tieredBytes counts the bytes of single replicas, indexed by their streams' number of replicas.
type tieredBytes [maxReplicas + 1]storageBytes

// clusterUsage is an account's usage in a cluster.
type clusterUsage struct {
	led       tieredBytes        // by the streams that this server leads
	elsewhere *meta.AccountUsage // by all others
}

func tierName(replicas int) string { return "R" + strconv.Itoa(replicas) }

func tierIndex(replicas int) int { return min(max(replicas, 1), maxReplicas) }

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
		return u.led[replicas][c.Storage].Load() + u.elsewhere.Bytes(replicas, c.Storage == api.MemoryStorage)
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

// tierUsage is about the streams with one number of replicas that a server leads. Its bytes are of single replicas.
type tierUsage struct {
	Memory    int64 `json:"memory,omitempty"`
	File      int64 `json:"file,omitempty"`
	Consumers int64 `json:"consumers,omitempty"`
}

// serverUsage is one server's exact part of an account's info.
type serverUsage struct {
	Tiers [maxReplicas + 1]tierUsage `json:"tiers"` // by number of replicas
	Calls api.Calls                  `json:"calls"`
}

func (c *cluster) accountUsage(_ context.Context, name *string) (u serverUsage) {
	a := c.js.account(*name)
	if a == nil {
		return u
	}
	u.Calls = api.Calls{Total: a.calls.total.Load(), Errors: a.calls.errors.Load()}
	for replicas := 1; replicas <= maxReplicas; replicas++ {
		led := &a.cluster.led[replicas]
		u.Tiers[replicas] = tierUsage{Memory: led[api.MemoryStorage].Load(), File: led[api.FileStorage].Load()}
	}
	for _, s := range a.sortedStreams() {
		for _, consumer := range s.consumers.Visible() {
			tier, _ := s.consumerLimits(consumer.Config().Replicas)
			u.Tiers[tier].Consumers++
		}
	}
	return u
}

// gatherUsage asks all online servers. Its last element has the streams whose leaders have not answered, with the sizes
// that count against the account's limits.
func (c *cluster) gatherUsage(ctx context.Context, account string) (all []serverUsage) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	var calls sync.WaitGroup
	var mu sync.Mutex
	var answered []string
	for _, server := range c.Meta.Servers() {
		if !c.online(server.Name) {
			continue
		}
		calls.Go(func() {
			u, err := c.calls.usage.Call(ctx, server.Name, &account)
			if err != nil {
				c.js.Log.Debug("A server has not reported its usage", "account", account, "server", server.Name)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			all = append(all, u)
			answered = append(answered, server.Name)
		})
	}
	calls.Wait()
	var rest serverUsage
	reported := c.Meta.UsageWithout(account, answered)
	for replicas := 1; replicas <= maxReplicas; replicas++ {
		rest.Tiers[replicas] = tierUsage{Memory: reported.Bytes(replicas, true), File: reported.Bytes(replicas, false)}
	}
	return append(all, rest)
}

// clusterAccountInfo handles INFO on the meta leader. Used bytes are those of all replicas.
func (r *request) clusterAccountInfo(response *api.AccountInfoResponse) error {
	c, limits := r.js.cluster, r.account.limits.Load()
	info := &api.AccountInfo{
		Limits: limits.Limits, Domain: r.js.Domain, API: api.Calls{Level: api.Level},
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
