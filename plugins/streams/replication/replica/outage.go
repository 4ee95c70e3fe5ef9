package replica

import (
	"context"
	"time"
)

const (
	// outageProbeInterval is the pause after a search for a replica that can read what the leader cannot.
	outageProbeInterval = 3 * time.Second
	// outageTransferInterval is the pause after a transfer. It limits the changes of leader if several stores fail in
	// turns.
	outageTransferInterval = 30 * time.Second
)

// fetch sends a request to the machine of another replica.
type fetch = func(ctx context.Context, request []byte) ([]byte, error)

// HandleOutage passes the leadership to a current voter that can read the messages which this replica cannot. If none
// can, the leader stays, since it still takes publishes. An owner without Options.Transfer places the leaders itself.
func (m *machine) HandleOutage(ctx context.Context, canRead func(fetch) bool) {
	if m.options.Transfer == nil || !m.Leading() || time.Now().Before(m.nextOutageProbe) {
		return
	}
	pause := outageProbeInterval
	status := m.group.Status()
	for _, member := range status.Members {
		mayLead := member.Member != status.Self && member.Voter && member.Current
		if !mayLead || !canRead(m.group.SourceOn(member.Server).Fetch) {
			continue
		}
		m.logger.Warn("The leader cannot read messages, and passes its leadership to a server that can",
			"server", member.Server)
		err := m.transferWithin(ctx, member.Server)
		if err == nil {
			pause = outageTransferInterval
			break
		}
		m.logger.Warn("Failed to pass the leadership on", "server", member.Server, "error", err)
	}
	m.nextOutageProbe = time.Now().Add(pause)
}

func (m *machine) transferWithin(ctx context.Context, server string) error {
	ctx, cancel := context.WithTimeout(ctx, outageTransferInterval)
	defer cancel()
	return m.options.Transfer(ctx, server)
}
