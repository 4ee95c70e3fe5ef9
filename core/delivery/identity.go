package delivery

import "github.com/trellismq/trellis/sdk/transform"

// listPublisher adds the source's connection to the dispatcher's table, if the pipeline may look for it there.
func (s *Source) listPublisher() {
	if s.listed || !s.isConnection() || s.pipeline == nil {
		return
	}
	// NATS Streaming is a service, and runs publish transforms too.
	if (s.pipeline.Reads(transform.OnPublish)|s.pipeline.Reads(transform.OnIngest))&transform.Publisher != 0 {
		s.listed = true
		s.dispatcher.transforms.Publishers.Add(s.own.id, s.sender)
	}
}

func (s *Source) unlistPublisher() {
	if s.listed {
		s.listed = false
		s.dispatcher.transforms.Publishers.Close(s.own.id, s.sender.Identity())
	}
}

// identity returns who publishes the source's messages. It returns nil if that is unknown, or not among reads.
func (s *Source) identity(reads transform.Parts) *transform.Identity {
	switch {
	case reads&transform.Publisher == 0:
		return nil
	case s.sendsFor == forBacklog:
		return s.worker.publisher
	}
	return s.sender.Identity()
}
