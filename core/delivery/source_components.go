package delivery

// connect gives each component of a new source the others that it uses. None gets the whole source, so the fields of
// a component say all that it can call directly.
func (s *Source) connect() {
	from, batch := &s.from, &s.batch
	out, splits, random := &s.deliverer.output, &s.deliverer.splitter, &s.deliverer.random

	s.batch = sourceBatch{from: from}
	s.guard = cacheGuard{from: from, batch: batch, caches: s}
	s.matcher = matcher{from: from, batch: batch, builder: &s.builder, random: random, output: out}
	s.builder = entryBuilder{
		from: from, batch: batch, guard: &s.guard, publishCheck: &s.publishCheck, output: out, egress: &s.egress,
		gate: &s.gate, backlogger: &s.backlogger, deferrer: &s.deferrer,
	}
	s.publishCheck = publishCheck{from: from, batch: batch, readerCheck: &s.readerCheck}
	s.peerInput = peerInput{from: from, builder: &s.builder, output: out, splitter: splits}
	s.deferrer = deferrer{
		from: from, batch: batch, matcher: &s.matcher, deliverer: &s.deliverer, output: out, egress: &s.egress,
		splitter: splits,
	}
	s.deliverer = deliverer{
		from: from, batch: batch, readerCheck: &s.readerCheck, feedback: &s.feedback, builder: &s.builder,
		matcher: &s.matcher, egress: &s.egress, importer: &s.importer, gate: &s.gate, peers: &s.peers,
		rerouter: &s.rerouter, tracer: &s.tracer, backlogger: &s.backlogger,
	}
	s.deliverer.output = output{from: from, batch: batch, egress: &s.egress}
	s.deliverer.splitter = splitter{from: from, output: out, gate: &s.gate, peers: &s.peers}
	s.gate = gate{
		from: from, batch: batch, builder: &s.builder, deliverer: &s.deliverer, output: out, splitter: splits,
	}
	s.egress = egress{
		from: from, batch: batch, readerCheck: &s.readerCheck, feedback: &s.feedback, builder: &s.builder,
		deliverer: &s.deliverer, random: random, output: out, splitter: splits, tracer: &s.tracer,
	}
	s.readerCheck = readerCheck{from: from, batch: batch}
	s.backlogger = backlogger{from: from, batch: batch, output: out}
	s.importer = importer{
		from: from, batch: batch, publishCheck: &s.publishCheck, readerCheck: &s.readerCheck, feedback: &s.feedback,
		builder: &s.builder, matcher: &s.matcher, deliverer: &s.deliverer, output: out, egress: &s.egress,
		splitter: splits, tracer: &s.tracer,
	}
	s.peers = peerOutput{
		from: from, feedback: &s.feedback, builder: &s.builder, output: out, egress: &s.egress, splitter: splits,
		tracer: &s.tracer,
	}
	s.rerouter = rerouter{
		from: from, readerCheck: &s.readerCheck, builder: &s.builder, deliverer: &s.deliverer, random: random,
		peers: &s.peers,
	}
	s.tracer = tracer{from: from, batch: batch, output: out}
	s.feedback = feedback{from: from, splitter: splits}
}
