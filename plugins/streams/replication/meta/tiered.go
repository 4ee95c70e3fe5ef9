package meta

// A stream in a tiered store may be larger than its server's capacity, and reserves none of it.

// serverStore names a store of a server. The empty store is the one for file streams.
type serverStore struct{ server, store string }

// reserveInStore adds the reservation of a file stream to its store on a server, or with a sign of -1 subtracts it.
func (s *state) reserveInStore(server string, a *Assignment, sign int) {
	if a.Memory || a.MaxBytes <= 0 {
		return
	}
	key := serverStore{server, a.Store}
	s.inStores[key] += int64(sign) * a.MaxBytes
	if s.inStores[key] == 0 {
		delete(s.inStores, key)
	}
}

// reservedOn returns the bytes that the streams of a storage type reserve of a server's capacity.
func (s *state) reservedOn(server *ServerInfo, memory bool) int64 {
	reserved := s.loads[server.Name].reserved[storageIndex(memory)]
	if memory {
		return reserved
	}
	if server.isTiered("") {
		reserved -= s.inStores[serverStore{server.Name, ""}]
	}
	for name, store := range server.Stores {
		if store.Tiered {
			reserved -= s.inStores[serverStore{server.Name, name}]
		}
	}
	return reserved
}

// isTiered reports whether a store of the server is tiered. The empty name is the store for file streams.
func (s *ServerInfo) isTiered(name string) bool {
	if name != "" {
		return s.Stores[name].Tiered
	}
	for _, store := range s.Stores {
		if store.Tiered && store.Incarnation == s.File.Incarnation {
			return true
		}
	}
	return false
}

// capacityFor returns the limit in bytes that applies to a stream on the server, which is negative if there is none.
func (s *ServerInfo) capacityFor(spec *Spec) int64 {
	if !spec.Memory && s.isTiered(spec.Store) {
		return -1
	}
	return s.store(spec.Memory).Capacity
}
