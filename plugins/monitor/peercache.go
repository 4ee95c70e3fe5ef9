package monitor

// PeerCacheVarz is the state of the OCSP peer cache (monitoring, varz).
type PeerCacheVarz struct {
	Type      string `json:"cache_type,omitempty"`
	Hits      int64  `json:"cache_hits,omitempty"`
	Misses    int64  `json:"cache_misses,omitempty"`
	Responses int64  `json:"cached_responses,omitempty"`
	Revoked   int64  `json:"cached_revoked_responses,omitempty"`
	Good      int64  `json:"cached_good_responses,omitempty"`
	Unknown   int64  `json:"cached_unknown_responses,omitempty"`
}

// peerCache returns the state of the OCSP peer cache, or nil if there is none.
func (s *Source) peerCache() *PeerCacheVarz {
	if s.PeerCache == nil {
		return nil
	}
	c, ok := s.PeerCache()
	if !ok {
		return nil
	}
	return &PeerCacheVarz{c.Type, c.Hits, c.Misses, c.Responses, c.Revoked, c.Good, c.Unknown}
}
