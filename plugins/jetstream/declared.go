package jetstream

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/module"
)

// This file lets a client that knows nothing of the module declare create and update declared streams and consumers.
// Its requests lack metakey.Applied. One that has the entry has seen the object's metadata, and means its omissions.

// declaredNames has the names of what an object's declaration sets.
type declaredNames struct {
	Fields   []string `json:"fields"`
	Metadata []string `json:"metadata"`
}

func declaredIn(metadata map[string]string) (names declaredNames, isDeclared bool) {
	text, found := metadata[metakey.Applied]
	if !found {
		return names, false
	}
	err := json.Unmarshal([]byte(text), &names)
	return names, err == nil
}

// withDeclaredMetadata returns the metadata of a request, with the entries of the object's declaration that it omits.
// An empty metakey.Applied removes the record of the declaration.
func withDeclaredMetadata(requested, old map[string]string) map[string]string {
	record, knowsRecord := requested[metakey.Applied]
	if knowsRecord && record == "" {
		delete(requested, metakey.Applied)
		delete(requested, metakey.Declared)
	}
	names, isDeclared := declaredIn(old)
	if knowsRecord || !isDeclared {
		return requested
	}
	merged := make(map[string]string)
	for _, key := range append(names.Metadata, metakey.Declared, metakey.Applied) {
		if value, found := old[key]; found {
			merged[key] = value
		}
	}
	maps.Copy(merged, requested)
	return merged
}

// keepServerMetadata completes the resolved configuration of a request for a stream that exists.
func keepServerMetadata(next, old *api.StreamConfig) {
	_, knowsDeclaration := next.Metadata[metakey.Applied]
	next.Metadata = withDeclaredMetadata(next.Metadata, old.Metadata)
	// An application that omits the store does not know of it. Only a declaration that has named it means that.
	declared, _ := declaredIn(old.Metadata)
	undeclaresStore := knowsDeclaration && next.Metadata[metakey.Applied] != "" &&
		slices.Contains(declared.Metadata, metakey.Store)
	_, namesStore := next.Metadata[metakey.Store]
	if store, hasStore := old.Metadata[metakey.Store]; hasStore && !namesStore && !undeclaresStore {
		next.Metadata[metakey.Store] = store
	}
	// A former mirror still has messages with the sequences and times of its original.
	isPromotion := old.Mirror != nil && old.Mirror.External != nil && next.Mirror == nil
	if isPromotion || old.Metadata[metakey.Promoted] != "" {
		next.Metadata[metakey.Promoted] = "true"
	}
	// No request closes an open stream, since its sender may have read the configuration just before it opened.
	awaited, isMentioned := next.Metadata[metakey.Awaits]
	opens := isMentioned && awaited == ""
	delete(next.Metadata, metakey.Awaits)
	if awaitsConsumers(old) && !opens {
		next.Metadata[metakey.Awaits] = old.Metadata[metakey.Awaits]
	}
}

// asksFor reports whether the resolved configuration of a request to create a stream describes the one that exists.
func asksFor(requested, existing *api.StreamConfig) bool {
	completed := *requested
	completed.Metadata = maps.Clone(requested.Metadata)
	delete(completed.Metadata, metakey.Declared) // those of an exported configuration may be out of date
	delete(completed.Metadata, metakey.Applied)
	keepServerMetadata(&completed, existing)
	// A declaration allows direct gets by default, and client libraries do not. If neither chooses, they agree.
	names, isDeclared := declaredIn(existing.Metadata)
	if isDeclared && !slices.Contains(names.Fields, "allow_direct") {
		completed.AllowDirect = completed.AllowDirect || existing.AllowDirect
	}
	return existing.Same(&completed)
}

func awaitsConsumers(c *api.StreamConfig) bool { return c.Metadata[metakey.Awaits] != "" }

// closedStreams lists the streams that await consumers. Their declarations may be gone, and nothing else reports them.
func (js *JetStream) closedStreams() (findings []module.Finding) {
	for _, a := range js.sortedAccounts() {
		for _, s := range a.sortedStreams() {
			if config := s.Config(); awaitsConsumers(config) {
				findings = append(findings, module.Finding{
					Name:    a.name + "/" + s.Name,
					Summary: "takes no messages, and awaits the consumers " + config.Metadata[metakey.Awaits],
					Advice: "If it is declared, see `trellis declare status`. Otherwise open it: " +
						"`nats stream edit --metadata " + metakey.Awaits + "=`.",
				})
			}
		}
	}
	return findings
}
