package jetstream

import "github.com/trellismq/trellis/plugins/jetstream/api"

// lostLimit is how many sequences of lost messages an info lists, so that a list of streams stays small.
const lostLimit = 1000

// lost is what damage has taken from the stream, or nil.
func (s *stream) lost() *api.Lost {
	loss := s.engine.Lost()
	if loss.Reason == "" {
		return nil
	}
	lost := &api.Lost{Bytes: loss.Bytes, Reason: loss.Reason}
	for _, r := range loss.Ranges {
		for seq := r.First; seq <= r.Last && len(lost.Seqs) < lostLimit; seq++ {
			lost.Seqs = append(lost.Seqs, seq)
		}
	}
	return lost
}
