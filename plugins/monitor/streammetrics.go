package monitor

import (
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// maxDescription is the longest consumer description in a label, in bytes.
const maxDescription = 256

// streamCollector collects the metrics of JetStream. The option metrics_limit bounds the number of accounts, streams,
// consumers and sources that get series.
type streamCollector struct {
	monitor     *Monitor
	reader      streamReader
	replication replicationCollector

	varz, server          []described[*Streams]
	disabled              []described[bool]
	omitted               []described[int]
	account               []described[*AccountStreams]
	stream                []described[*StreamStats]
	source, mirror        []described[*SourceStats]
	consumer              []described[*ConsumerStats]
	lastDelivery, lastAck []described[time.Duration]
	selection             []described[selectionSample]
}

func newStreamCollector(m *Monitor) *streamCollector {
	account := slices.Concat(serverLabels, accountLabels)
	stream := slices.Concat(account, streamLabels)
	consumer := slices.Concat(stream, consumerLabels)
	const ns = streamNamespace
	return &streamCollector{
		monitor: m, reader: newStreamReader(&m.source), replication: newReplicationCollector(),

		varz:         describe("varz_jetstream", jetStreamVarzMetrics),
		omitted:      describe("jsz", []metric[int]{omittedMetric}, "kind"),
		disabled:     describeIn(ns, "server", []metric[bool]{disabledMetric}, serverLabels),
		server:       describeIn(ns, "server", jetStreamServerMetrics, serverLabels),
		account:      describeIn(ns, "account", jetStreamAccountMetrics, account),
		stream:       describeIn(ns, "stream", streamMetrics, stream),
		source:       describeIn(ns, "stream_source", upstreamMetrics, slices.Concat(stream, sourceLabels)),
		mirror:       describeIn(ns, "stream_mirror", upstreamMetrics, slices.Concat(stream, mirrorLabels)),
		consumer:     describeIn(ns, "consumer", consumerMetrics, consumer),
		lastDelivery: describeIn(ns, "consumer", []metric[time.Duration]{lastDeliveryMetric}, consumer),
		lastAck:      describeIn(ns, "consumer", []metric[time.Duration]{lastAckMetric}, consumer),
		selection:    describeIn(ns, "consumer", selectionMetrics, consumer),
	}
}

// streamScrape is one run of a streamCollector.
type streamScrape struct {
	*streamCollector
	to    chan<- prometheus.Metric
	now   time.Time
	limit int64
	// exported and dropped count the things of each kind within the limit and beyond it.
	exported, dropped map[string]int
}

// admit counts one thing of a kind and reports whether it is within the limit.
func (s *streamScrape) admit(kind string) bool {
	if int64(s.exported[kind]) >= s.limit {
		s.dropped[kind]++
		return false
	}
	s.exported[kind]++
	return true
}

func (c *streamCollector) collect(to chan<- prometheus.Metric, id, serverName string) {
	totals := c.monitor.source.streams(JszOptions{})
	enabled := totals != nil
	if !enabled {
		totals = new(Streams)
	}
	server := []string{id, serverName, "", totals.Config.Domain, "", "true"}
	if meta := totals.Meta; meta != nil {
		server[2] = meta.Cluster
		server[4] = meta.Leader
		server[5] = strconv.FormatBool(meta.IsLeader)
	}
	collect(to, c.disabled, !enabled, server...)
	collect(to, c.server, totals, server...)
	if !enabled {
		return
	}
	collect(to, c.varz, totals, id)
	if totals.Meta != nil {
		collect(to, c.replication.meta, totals.Meta, id)
	}

	options, _ := c.monitor.source.Options()
	s := &streamScrape{
		streamCollector: c, to: to, limit: options.Monitoring.MetricsLimit,
		exported: make(map[string]int), dropped: make(map[string]int),
	}
	accounts := make(map[string][]string, len(totals.Accounts)) // label values by account id
	for i := range totals.Accounts {
		a := &totals.Accounts[i]
		accounts[a.ID] = slices.Concat(server, []string{a.Name, a.Name, a.ID})
		if s.admit("account") {
			collect(to, c.account, a, accounts[a.ID]...)
		}
	}
	if streams, ok := c.readStreams(s.limit); ok {
		s.now = c.monitor.source.Now()
		s.collectStreams(streams, accounts, serverName)
		if totals.Meta != nil {
			c.replication.collectStreams(to, streams, id)
		}
	} else {
		s.dropped["stream"], s.dropped["consumer"] = totals.Streams, totals.Consumers
	}
	omitted := &omission{at: c.monitor.source.Now()}
	for _, kind := range []string{"account", "stream", "consumer", "source"} {
		collect(to, c.omitted, s.dropped[kind], id, kind)
		omitted.count += s.dropped[kind]
	}
	if s.limit > 0 { // otherwise the operator wants none of them
		c.monitor.omitted.Store(omitted)
	}
}

// readStreams returns false if no stream is wanted or the streams do not answer in time.
func (c *streamCollector) readStreams(limit int64) ([]StreamStats, bool) {
	if limit <= 0 {
		return nil, false
	}
	return c.reader.read()
}

func (s *streamScrape) collectStreams(streams []StreamStats, accounts map[string][]string, serverName string) {
	// Durable consumers go first, so that short-lived ones cannot displace the series that alerts rely on.
	for _, firstPass := range []bool{true, false} {
		for i := range streams {
			stream := &streams[i]
			account, known := accounts[stream.Account]
			if !known { // added since the totals were read
				continue
			}
			leader := serverName
			if stream.Follower {
				leader = stream.Leader
			}
			own := []string{stream.Name, leader, strconv.FormatBool(!stream.Follower), stream.RaftGroup}
			labels := slices.Concat(account, own)
			if firstPass {
				s.collectStream(stream, labels)
			}
			for j := range stream.Consumers {
				if consumer := &stream.Consumers[j]; consumer.Durable == firstPass && s.admit("consumer") {
					s.collectConsumer(consumer, stream, labels)
				}
			}
		}
	}
}

func (s *streamScrape) collectStream(stream *StreamStats, labels []string) {
	if s.admit("stream") {
		collect(s.to, s.stream, stream, labels...)
	}
	upstream := func(metrics []described[*SourceStats], from *SourceStats) {
		if s.admit("source") {
			own := []string{from.Name, from.APIPrefix, from.DeliverPrefix}
			collect(s.to, metrics, from, slices.Concat(labels, own)...)
		}
	}
	if stream.Mirror != nil {
		upstream(s.mirror, stream.Mirror)
	}
	for _, source := range mergeSources(stream.Sources) {
		upstream(s.source, &source)
	}
}

// mergeSources joins sources that differ only in their filters, because they would have the same labels. Lags add up,
// and the longest silence counts.
func mergeSources(sources []SourceStats) []SourceStats {
	var merged []SourceStats
	index := make(map[[3]string]int)
	for _, source := range sources {
		key := [3]string{source.Name, source.APIPrefix, source.DeliverPrefix}
		i, seen := index[key]
		if !seen {
			index[key], merged = len(merged), append(merged, source)
			continue
		}
		into := &merged[i]
		into.Lag += source.Lag
		if into.Active >= 0 && (source.Active < 0 || source.Active > into.Active) {
			into.Active = source.Active
		}
	}
	return merged
}

func (s *streamScrape) collectConsumer(c *ConsumerStats, of *StreamStats, stream []string) {
	description := c.Description[:min(len(c.Description), maxDescription)]
	labels := slices.Concat(stream, []string{c.Name, of.Leader, strconv.FormatBool(!of.Follower), description})
	shown := *c
	if of.Follower { // as on nats-server, so that a sum over all servers counts the backlog once
		shown.Pending = 0
	}
	collect(s.to, s.consumer, &shown, labels...)
	if c.Selection != nil {
		collect(s.to, s.selection, selectionSample{c.Selection, s.now}, labels...)
	}
	if !c.LastDelivery.IsZero() {
		collect(s.to, s.lastDelivery, s.now.Sub(c.LastDelivery), labels...)
	}
	if !c.LastAck.IsZero() {
		collect(s.to, s.lastAck, s.now.Sub(c.LastAck), labels...)
	}
}
