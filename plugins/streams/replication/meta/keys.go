package meta

import "slices"

// Each server tells the others a key, under which it opens shared stores. Keys are never stored. So a cluster that
// starts from copies of these servers' disks knows none of them, although it has the same ID and the same names.

// maxKeysPerServer is how many keys of one server are remembered. A server can get a new key at each start, and a store
// may still bear an earlier one.
const maxKeysPerServer = 4

// SetKey replaces this server's key, which is random until then. It must not be empty.
func (c *Cluster) SetKey(key string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.peers[c.name].Key = key
	signal(c.wake)
}

// Key returns this server's key.
func (c *Cluster) Key() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.peers[c.name].Key
}

// HeardKeys returns the keys that this process has heard from other members.
func (c *Cluster) HeardKeys() (keys []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, p := range c.peers {
		if name != c.name {
			keys = append(keys, p.keys...)
		}
	}
	return keys
}

// rememberKey adds the key in the peer's status to those that it has had.
func (p *peer) rememberKey() {
	if slices.Contains(p.keys, p.Key) {
		return
	}
	p.keys = append(p.keys, p.Key)
	if len(p.keys) > maxKeysPerServer {
		p.keys = p.keys[1:]
	}
}
