package api

// ConsumerTarget holds the fields in the subject of a create request.
type ConsumerTarget struct {
	Stream    string
	Name      string // empty if the subject has none
	Filter    string // likewise
	Durable   bool   // the request used the subject for durable consumers
	Clustered bool   // the consumer may have several replicas
}

// Apply checks that a request matches its subject, and takes the consumer's name from the subject.
func (t ConsumerTarget) Apply(r *ConsumerCreateRequest) error {
	c := &r.Config
	switch {
	case r.Stream != t.Stream:
		return ErrStreamMismatch
	case HasPathSeparator(t.Name) || t.Name == "" && HasPathSeparator(c.Name):
		return ErrConsumerNameContainsPathSeparators
	case t.Durable && c.Durable == "":
		return ErrConsumerDurableNameNotSet
	case t.Name != "" && c.Durable != "" && c.Durable != t.Name:
		return ErrConsumerDurableNameNotMatchSubject
	case t.Name == "" && c.Durable != "":
		return ErrConsumerEphemeralWithDurableName
	case t.Filter != "" && len(c.FilterSubjects) > 0:
		return ErrConsumerMultipleFiltersNotAllowed
	case t.Filter != "" && t.Filter != c.FilterSubject:
		return ErrConsumerCreateFilterSubjectMismatch
	case c.Replicas > 1 && !t.Clustered:
		return ErrStreamReplicasNotSupported
	}
	if t.Name != "" {
		c.Name = t.Name
	}
	return nil
}
