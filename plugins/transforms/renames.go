package transforms

import (
	"bytes"
	"slices"

	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

// sourceLister is a transformer whose settings say which subjects it may change.
type sourceLister interface{ Sources() []string }

// inspectedScript is the driver of a script. All scripts declare that they write subjects, so their code is consulted.
type inspectedScript interface {
	SetsSubject() bool
	NamesSubject() bool
	MakesMessages() bool
	DrawsRandom() bool
}

// optionalPlugin is the host's own wrapper around the driver of a plugin that is not required.
type optionalPlugin interface{ Unwrap() transform.Driver }

// asScript returns the driver if it is that of a script, also inside the wrapper of an optional plugin.
func asScript(driver transform.Driver) (inspectedScript, bool) {
	if wrapper, ok := driver.(optionalPlugin); ok {
		driver = wrapper.Unwrap()
	}
	script, ok := driver.(inspectedScript)
	return script, ok
}

// Renames returns what the transform may rename among an account's messages from leaf node connections.
func (s *stage) Renames(account string) pipeline.Renames {
	if !coversAccount(s.config, s.accounts, account) {
		return pipeline.Renames{}
	}
	return s.renames
}

// findRenames computes the result of Renames for the accounts that the transform covers.
func (s *stage) findRenames() pipeline.Renames {
	if !s.selectsLeafs() {
		return pipeline.Renames{}
	}
	sources := s.renameSources()
	script, isScript := asScript(s.driver)
	scriptRenames := isScript && (script.SetsSubject() || s.renamedUnexpectedly.Load())
	renames := pipeline.Renames{Random: scriptRenames && script.DrawsRandom()}
	for _, selected := range s.config.Subjects {
		for _, source := range sources {
			pattern, overlap := subject.Intersection(selected, source)
			if overlap && s.overlaps(pattern) && s.emitsOtherThan(pattern) {
				renames.Sources = append(renames.Sources, pattern)
			}
		}
	}
	return renames
}

// Renames forwards to the transform's stage.
func (r *recorder) Renames(account string) pipeline.Renames {
	return stageOf(&r.inner).Renames(account)
}

func (s *stage) selectsLeafs() bool {
	kinds := s.config.Kinds
	return len(kinds) == 0 || slices.Contains(kinds, string(auth.Leafnode)) ||
		slices.Contains(kinds, string(auth.LeafnodeWS))
}

// renameSources returns the patterns of the subjects that the driver may change. The option emit overrides the
// inspection of a script.
func (s *stage) renameSources() []string {
	script, isScript := asScript(s.driver)
	lister, isLister := s.transformer.(sourceLister)
	switch {
	case s.description.Writes&transform.Subject == 0:
		return nil
	case s.renamedUnexpectedly.Load():
	case isScript && !script.SetsSubject() && len(s.config.Emit) == 0:
		return nil
	case isLister:
		return lister.Sources()
	}
	return []string{">"}
}

// needsRenameCheck reports whether renameSources can be too narrow. A script can redefine what its inspection relies
// on, and a process can come back as another version.
func (s *stage) needsRenameCheck() bool {
	_, isScript := asScript(s.driver)
	_, isProcess := s.transformer.(restartable)
	narrowed := s.description.Writes&transform.Subject != 0 && !slices.Contains(s.renameSources(), ">")
	return (isScript || isProcess) && narrowed && s.selectsLeafs()
}

// checkRenames announces all of the transform's subjects to leaf nodes once it renames one that is not announced.
func (s *stage) checkRenames(batch *transform.Batch, answer *transform.Answer) {
	for i := range min(answer.Answered(), len(batch.Messages)) {
		name := batch.Messages[i].Subject
		if !isRenamed(answer, i, name) || matchesAny(s.renames.Sources, name) {
			continue
		}
		reported := s.renamedUnexpectedly.Swap(true)
		if !reported {
			s.host.log.Warn("Unexpected rename: leaf nodes are asked for the transform's subjects only from now on; " +
				"if it is a script, give it the option emit")
			go s.host.owner.rebuild() // Close holds the owner's lock while it waits for this call
		}
		return
	}
}

// isRenamed reports whether a result for message i has another subject than name.
func isRenamed(answer *transform.Answer, i int, name []byte) bool {
	var r transform.Result
	for j := range answer.Alternatives(i) {
		answer.Read(i, j, &r)
		for n := range r.Messages {
			m := transform.Message{Subject: name}
			r.Alter(n, &m)
			if !bytes.Equal(m.Subject, name) {
				return true
			}
		}
	}
	return false
}

// emitsOtherThan reports whether the transform is allowed to give a message that matches pattern another subject.
func (s *stage) emitsOtherThan(pattern string) bool {
	emits := s.config.Emit
	if len(emits) == 0 {
		emits = s.config.Subjects
	}
	return subject.HasWildcard(pattern) || slices.ContainsFunc(emits, func(emit string) bool { return emit != pattern })
}
