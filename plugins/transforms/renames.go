package transforms

import (
	"slices"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/core/pipeline"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

// sourceLister is a compiled-in transformer whose settings say which subjects it may change.
type sourceLister interface{ Sources() []string }

// inspectedScript is the driver of a script. All scripts declare that they write subjects, so their code is consulted.
type inspectedScript interface {
	SetsSubject() bool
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
	if !coversAccount(s.config, s.system, account) {
		return pipeline.Renames{}
	}
	return s.renames
}

// findRenames computes the result of Renames for the accounts that the transform covers.
func (s *stage) findRenames() pipeline.Renames {
	if !s.selectsLeafs() || !s.writesSubjects() {
		return pipeline.Renames{}
	}
	sources := []string{">"}
	if lister, ok := s.transformer.(sourceLister); ok {
		sources = lister.Sources()
	}
	script, isScript := asScript(s.driver)
	renames := pipeline.Renames{Random: isScript && script.DrawsRandom()}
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

// writesSubjects reports whether the driver may set a subject. The option emit says so for a script that computes the
// name of the property.
func (s *stage) writesSubjects() bool {
	if script, ok := asScript(s.driver); ok {
		return script.SetsSubject() || len(s.config.Emit) > 0
	}
	return s.description.Writes&transform.Subject != 0
}

// emitsOtherThan reports whether the transform is allowed to give a message that matches pattern another subject.
func (s *stage) emitsOtherThan(pattern string) bool {
	emits := s.config.Emit
	if len(emits) == 0 {
		emits = s.config.Subjects
	}
	return subject.HasWildcard(pattern) || slices.ContainsFunc(emits, func(emit string) bool { return emit != pattern })
}
