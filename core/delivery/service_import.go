package delivery

import (
	"bytes"
	"slices"

	"github.com/trellismq/trellis/core/account/exchange"
	"github.com/trellismq/trellis/core/delivery/internal/latency"
	"github.com/trellismq/trellis/core/delivery/internal/verdict"
	"github.com/trellismq/trellis/core/delivery/leafshare"
	"github.com/trellismq/trellis/core/delivery/marker"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/delivery/replypath"
	"github.com/trellismq/trellis/core/delivery/requestinfo"
	"github.com/trellismq/trellis/core/subject"
)

// maxImportDepth bounds the number of service imports that one request passes.
const maxImportDepth = 32

// Prefixes of reply subjects that the server interprets.
const (
	responsePrefix = replypath.ImportPrefix
	ackPrefix      = "$JS.ACK."
)

// serviceRoute is a service import that matches an entry's subject.
type serviceRoute struct {
	service serviceImport
	from    *Account    // the importer
	entry   *matchEntry // in the exporting account
	hook    *egressHook // the last before the service, or nil
	renamed *matchEntry // for the latest other subject that a transform produced
}

// importScope is the context of a match entry in an account other than the source's.
type importScope struct {
	account  *Account
	exports  []*exchange.Export // that the request has passed, each at most once
	isMarked bool               // the request had the mark of a right before the import
}

// findServices finds the service imports of a that match the entry's subject.
func (eb *entryBuilder) findServices(e *matchEntry, a *Account) {
	e.services = nil
	e.response = bytes.HasPrefix(e.subject, []byte(responsePrefix))
	if e.share&leafshare.NoPlain != 0 {
		e.response = false
	}
	e.responseHook = nil
	if e.response && eb.batch.egressActive() {
		eb.addResponseHook(e, a)
	}
	// The server where a request enters applies the imports.
	if e.routed(eb.from) && !eb.from.isLeaf() || e.returned || e.closed || e.share&leafshare.NoImports != 0 {
		return
	}
	for _, service := range eb.batch.generation.rulesOf(a).imports.services {
		if !subject.Matches(service.Local, e.subject) {
			continue
		}
		if eb.from.own.isReader() {
			// Its user's permissions say nothing about the subjects of another account's streams.
			e.denied = true
			return
		}
		scope := &importScope{account: service.exporter, isMarked: e.hasMark}
		if e.scope != nil {
			scope.exports = slices.Clone(e.scope.exports)
		}
		if slices.Contains(scope.exports, service.Export) || len(scope.exports) >= maxImportDepth {
			if !a.loggedLoop.Swap(true) {
				eb.from.dispatcher.config.Log.Warnf(
					"Requests on %q in account %q form a service import cycle; they are not forwarded again",
					e.subject, a.name)
			}
			continue
		}
		scope.exports = append(scope.exports, service.Export)
		remote := eb.newScopedEntry(scope, service.AppendRemote(nil, e.subject))
		route := serviceRoute{service: service, from: a, entry: remote}
		if eb.batch.egressActive() {
			eb.addServiceHooks(e, &route, a)
		}
		e.services = append(e.services, route)
		e.size += route.entry.size
	}
}

// importsKey reports whether service imports turn a subject into that of a key. depth counts those before a. Only the
// first matching import is followed, so that cycles cost little.
func (a *Account) importsKey(name []byte, depth int) bool {
	for _, service := range a.imports.Load().services {
		if subject.Matches(service.Local, name) {
			remote := service.AppendRemote(nil, name)
			return marker.IsKey(remote) || depth < maxImportDepth && service.exporter.importsKey(remote, depth+1)
		}
	}
	return false
}

func (eb *entryBuilder) newScopedEntry(scope *importScope, name []byte) *matchEntry {
	e := &matchEntry{scope: scope}
	eb.buildInScope(e, name)
	eb.findMapping(e, scope.account)
	return e
}

// entryFor returns the entry for requests that have the given subject in the exporting account.
func (eb *entryBuilder) entryFor(r *serviceRoute, name []byte) *matchEntry {
	if bytes.Equal(r.entry.subject, name) {
		return r.entry
	}
	if r.renamed == nil || !bytes.Equal(r.renamed.subject, name) {
		r.renamed = eb.newScopedEntry(r.entry.scope, name)
	}
	return r.renamed
}

// mapped returns the current entry for one request on the subject of e, after the exporter's mappings.
func (mt *matcher) mapped(r *serviceRoute, e *matchEntry) *matchEntry {
	if !e.fresh(mt.batch) {
		mt.builder.rebuild(e)
		mt.builder.findMapping(e, r.service.exporter)
	}
	if e.mapping != nil {
		e = mt.applyMapping(e)
	}
	return e
}

// importer carries one source's requests and responses across accounts.
type importer struct {
	from         *profile
	batch        *sourceBatch
	publishCheck *publishCheck
	readerCheck  *readerCheck
	feedback     *feedback
	builder      *entryBuilder
	matcher      *matcher
	deliverer    *deliverer
	output       *output
	egress       *egress
	splitter     *splitter
	tracer       *tracer

	response *matchEntry       // scratch; nil until needed
	lastInfo *requestinfo.Info // of the latest request, for reuse
	spare    []*Message        // imports can nest, so one scratch message is not enough
}

// request forwards m to a service, and reports whether any receiver accepted it.
func (im *importer) request(r *serviceRoute, m *Message) bool {
	v := im.readerCheck.decideRequest(r, m)
	if v == verdict.Refuse {
		return false
	}
	outputs := m.transformed.outputsOf(r.hook)
	if outputs == nil || v == verdict.Pass {
		return im.requestOn(r, r.entry, m)
	}
	im.splitter.excludeIfRejected(m.transformed, r.hook, r.service.exporter)
	if outputs.len() == 0 {
		im.refuseCopy(m)
	}
	accepted := true
	outputs.each(func(item *pipeline.Item) {
		e := r.entry
		if m.kind != verdict.ConsumerDelivery { // whose item has the stored subject, which the import does not cover
			e = im.builder.entryFor(r, item.Subject)
		}
		accepted = im.requestOn(r, e, im.egress.apply(m, item)) && accepted
	})
	return accepted
}

// requestOn is request with the entry for the subject in the exporting account.
func (im *importer) requestOn(r *serviceRoute, e *matchEntry, m *Message) bool {
	e = im.matcher.mapped(r, e)
	if im.tracer.current != nil {
		return im.forwardTraced(r, e, m)
	}
	return im.forward(r, e, m)
}

// forward delivers a copy of m with a new reply subject and the request info header.
func (im *importer) forward(r *serviceRoute, e *matchEntry, m *Message) bool {
	if e.closed { // before an observer stores a copy
		im.feedback.reportClosed(e)
		return false
	}
	noReceiver := e.shape == shapeNone && !e.leaderless && e.hold == nil
	if noReceiver && r.service.Export.Latency == nil && im.feedback.observer == nil {
		return false
	}
	im.output.crossAccount = true
	info := im.requestInfo(r, m)
	var measurement *latency.Measurement
	if !im.from.own.isMetricSender() {
		tracker := &im.from.dispatcher.latency
		measurement = tracker.Start(r.service.exporter.name, r.service.Export.Latency, m.Header(), info)
	}
	reply := m.Reply
	var response *responseMapping
	switch {
	case len(reply) == 0:
		measurement.Publish(latency.NoReply, nil)
	case !bytes.HasPrefix(reply, []byte(ackPrefix)):
		response = im.mapResponse(r, m, measurement)
		reply = []byte(response.subject)
	}
	block := m.Header()
	if im.batch.egressActive() {
		block = im.importedBlock(r.service.exporter, m, e.subject)
	}
	if e.delegation == createsConsumer {
		block = im.withRights(r, e, m, block)
	}
	block = info.AddTo(block, &im.batch.arena)
	request := im.borrow()
	defer im.giveBack(request)
	mem := im.batch.arena.Alloc(MessageSize(e.subject, reply, block, m.Body()))
	*request = BuildMessage(mem, r.service.exporter.name, e.subject, reply, block, m.Body())
	request.requester, request.Connection = info, m.Connection
	request.delegated = m.delegated
	im.batch.classify(request)
	if stored := im.feedback.observer != nil && im.feedback.observer.Importing(request); !stored {
		*request = *request.WithoutStoredCopy()
	}
	if im.deliverer.deliverTraceable(e, request) {
		return true
	}
	if response != nil {
		response.finish(latency.NoResponders, nil)
	}
	return false
}

// respond delivers m to the requester that waits on the subject of e.
func (im *importer) respond(e *matchEntry, m *Message) offerResult {
	r := e.account(im.from).responses.find(e.subject)
	switch {
	case im.from.own.isMetricSender(): // a metric answers no request
		return offerResult{}
	case r == nil: // too late, or for another server
		account := im.from.account.name
		describe := func() *requestinfo.Info { return im.describeSender(account) }
		im.from.dispatcher.latency.ReportResponse(account, e.subject, describe)
		return offerResult{}
	case r.collect != nil:
		r.collect(im.output, m)
		return offerResult{accepted: true}
	case e.responseHook != nil:
		return im.exportResponse(r, e, m)
	}
	return im.returnResponse(r, e, m)
}

// returnResponse is sendResponse for a message that may be traced.
func (im *importer) returnResponse(r *responseMapping, e *matchEntry, m *Message) offerResult {
	if im.tracer.current != nil {
		return offerResult{accepted: im.sendResponseTraced(r, e, m)}
	}
	return im.sendResponse(r, m)
}

func (im *importer) sendResponse(r *responseMapping, m *Message) offerResult {
	switch {
	case r.export.Response != exchange.Single && len(m.Payload) > 0:
		r.extend()
	case r.latency != nil && im.from.isRouteOrGateway():
		r.latency.FinishRemote(r.subject, r.release)
	default:
		r.finish(latency.OK, im.responderInfo(r))
	}
	im.output.crossAccount = true
	im.output.endFanoutRun()
	if im.response == nil {
		im.response = new(matchEntry)
	}
	e := im.response
	if e.scope == nil || e.scope.account != r.requester {
		e.scope = &importScope{account: r.requester}
	}
	im.builder.buildInScope(e, []byte(r.reply))
	// An account that imports ">" also imports its inboxes, but a response is no request to the same service.
	e.services = slices.DeleteFunc(e.services, func(route serviceRoute) bool {
		return route.service.Export == r.export
	})
	if e.mayJoinBatch() {
		e = e.detached()
	}
	response := im.borrow()
	defer im.giveBack(response)
	*response = *m.WithoutStoredCopy()
	response.Account, response.Subject, response.Tail = r.requester.name, e.subject, nil
	response.share = 0
	response.trail = nil
	response.transformed = nil // those are the results for the destinations of its entry
	response.MarkDelegated()   // the requester has chosen this subject
	var back *responseMapping
	switch {
	case m.expectsResponse() && m.kind != verdict.GetResponse:
		back = r.mapReply(m.Reply)
		response.Reply = []byte(back.subject)
		response.replyPrefix = nil
	case !bytes.HasPrefix(m.Reply, []byte(ackPrefix)): // the responder must not make the requester send a command
		response.Reply = nil
	}
	result := im.deliverer.deliverStored(e, response)
	if !result.accepted {
		r.finish(latency.RequesterGone, nil)
	}
	if !result.accepted && back != nil {
		back.release()
	}
	return result
}

// borrow returns an empty scratch message, which giveBack takes.
func (im *importer) borrow() *Message {
	last := len(im.spare) - 1
	if last < 0 {
		return new(Message)
	}
	m := im.spare[last]
	im.spare = im.spare[:last]
	return m
}

func (im *importer) giveBack(m *Message) {
	*m = Message{}
	im.spare = append(im.spare, m)
}

func (im *importer) dropCaches() {
	im.response = nil
	im.lastInfo = nil
	im.spare = nil
}
