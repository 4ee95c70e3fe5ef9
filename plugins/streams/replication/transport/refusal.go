package transport

import "slices"

// Refuse keeps the link to a server down until that server restarts. It must be called by a function of
// [Transport.OnNotify], for the sender of the notification. No later frame of that server is delivered.
func (t *Transport) Refuse(server string) { t.link(server).refused.Store(true) }

// Refused returns the sorted names of the refused servers that are still running.
func (t *Transport) Refused() (servers []string) {
	for name, l := range *t.links.Load() {
		if l.refused.Load() && l.downTicks() <= maxSilentTicks {
			servers = append(servers, name)
		}
	}
	slices.Sort(servers)
	return servers
}

// noteHeard keeps a refused link from expiring, which would end the refusal.
func (l *link) noteHeard() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.silentTicks = 0
}
