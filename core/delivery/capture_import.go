package delivery

import (
	"cmp"
	"fmt"
	"slices"
	"sync"

	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/core/delivery/leaderqueue"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/subjectindex"
)

// A confirmer waits for no stream of another account, so what such a stream misses has to be counted. While it has a
// leader, it counts its refusals itself. Without one it has no shadow in the exporting account, and no message gets
// there. So the exporter knows who imports each subject.

// importers has the stream imports that other accounts have of one account, by its subjects.
type importers struct {
	mu        sync.RWMutex
	bySubject subjectindex.Index[importOf]
}

// importOf is one stream import of an account.
type importOf struct {
	account *Account
	stream  streamImport
}

// listImports enters an account's stream imports at their exporters. linked may be nil, as in unlistImports.
func (a *Account) listImports(linked *imports) {
	a.visitExporters(linked, func(x *subjectindex.Index[importOf], i importOf) { x.Add(i, i.stream.Remote) })
}

func (a *Account) unlistImports(linked *imports) {
	a.visitExporters(linked, func(x *subjectindex.Index[importOf], i importOf) { x.Remove(i, i.stream.Remote) })
}

func (a *Account) visitExporters(linked *imports, change func(*subjectindex.Index[importOf], importOf)) {
	if linked == nil {
		return
	}
	for _, stream := range linked.streams {
		all := &stream.exporter.importers
		all.mu.Lock()
		change(&all.bySubject, importOf{a, stream})
		all.mu.Unlock()
	}
}

// importingStream is a stream in a cluster that captures an entry's messages through a stream import.
type importingStream struct {
	account *Account
	subject []byte // in that account
	stream  *leaderqueue.Subject
}

// importingStreams returns the listed streams that import a subject of the source's account.
func (s *Source) importingStreams(name []byte) (found []importingStream) {
	a := s.from.account
	if subject.HasWildcard(subject.View(name)) || !subject.ValidPublish(name) { // it would be taken for a pattern
		return nil
	}
	a.importers.mu.RLock()
	defer a.importers.mu.RUnlock()
	for i := range a.importers.bySubject.Overlapping(subject.View(name)) {
		local := matchEntry{subject: i.stream.AppendLocal(nil, name)}
		if !subject.ValidPublish(local.subject) { // a mapping function can leave nothing of a subject
			continue
		}
		stream := cmp.Or(local.capturingStream(i.account), s.from.dispatcher.streams.remoteStream(i.account, &local))
		if stream != nil {
			found = append(found, importingStream{i.account, local.subject, stream})
		}
	}
	return found
}

// countImportMisses counts the entry's current message for each importing stream that has no leader.
func (s *Source) countImportMisses(e *matchEntry) {
	for _, i := range e.importingStreams {
		leadsThere := func(sub *Subscription) bool { return sub.mayLeadTo(i.stream) }
		if i.stream.Dormant() || slices.ContainsFunc(s.builder.match(i.account, i.subject).Plain, leadsThere) {
			continue
		}
		s.from.dispatcher.drops.Report(drops.NoLeader, 1, i.stream.Number, func() string {
			return fmt.Sprintf("stream %q in account %q, which imports them: its leader is changing or unreachable",
				i.stream.Stream, i.account.name)
		})
	}
}
