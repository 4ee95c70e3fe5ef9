package mirror

import (
	"cmp"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/intake"
)

// filter selects some of the upstream's subjects and may map them to others.
type filter struct {
	source, destination string // as configured; ">" where not set
	mapping             *intake.Mapping
}

func compileFilters(u *api.StreamSource) ([]filter, error) {
	if len(u.Transforms) == 0 {
		return []filter{{source: cmp.Or(u.FilterSubject, ">"), destination: ">"}}, nil
	}
	filters := make([]filter, len(u.Transforms))
	for i := range u.Transforms {
		t := &u.Transforms[i]
		m, err := intake.NewMapping(t)
		if err != nil {
			return nil, err
		}
		filters[i] = filter{source: t.From(), destination: cmp.Or(t.Destination, ">"), mapping: m}
	}
	return filters, nil
}

// filterSubjects returns the filter subjects for the consumer on the upstream, or nil for all subjects.
func filterSubjects(u *api.StreamSource) (subjects []string) {
	if u.FilterSubject != "" {
		return []string{u.FilterSubject}
	}
	for _, t := range u.Transforms {
		subjects = append(subjects, t.From())
	}
	if len(subjects) == 1 && subjects[0] == ">" {
		return nil
	}
	return subjects
}

// mapSubject applies the first filter that matches a subject of the upstream. After an error it returns name.
func mapSubject(filters []filter, name []byte) ([]byte, error) {
	for i := range filters {
		if f := &filters[i]; subject.Matches(f.source, name) {
			err := f.mapping.Check(name)
			if err != nil {
				return name, err
			}
			if mapped, ok := f.mapping.Append(nil, name); ok {
				return mapped, nil
			}
			break
		}
	}
	return name, nil
}
