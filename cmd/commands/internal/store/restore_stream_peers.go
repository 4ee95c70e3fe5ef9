package store

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
)

// peerPatience is how long the command waits for another server to announce itself.
const peerPatience = 10 * time.Second

// peer is a server's response to STATSZ.
type peer struct {
	Server struct {
		ID, Name, Cluster, Domain string
		JetStream                 bool
	}
	Statsz struct {
		ActiveServers int `json:"active_servers"`
	}
}

// checkPeers fails if too few servers of the cluster have room for the stream's replicas in a store.
func (r *streamRestore) checkPeers(ctx context.Context, socket, in string) error {
	conn, err := connectForRestore(ctx, socket, "")
	if _, refused := errors.AsType[admin.ServerError](err); refused { // it has no system account, and so no cluster
		return nil
	}
	if err != nil {
		return err
	}
	defer conn.Close()
	peers, err := clusterPeers(ctx, conn)
	if err != nil {
		return fmt.Errorf("asking the other servers for their space: %w", err)
	}
	var lacks []error
	for _, p := range peers {
		subject := "$SYS.REQ.SERVER." + p.Server.ID + "." + streamhost.Inspect.Name()
		answer, err := request(ctx, conn, subject, []byte("{}"), restoreTimeout)
		var inspection struct{ Data streamhost.Inspection }
		if err == nil {
			err = json.Unmarshal(answer, &inspection)
		}
		if err == nil {
			err = inspection.Data.Disks.CheckMeasured(in, r.leastSize())
		}
		if err != nil && !errors.Is(err, nats.ErrNoResponders) { // that is no Trellis, or has just stopped
			lacks = append(lacks, fmt.Errorf("server %s: %w", printable.Line(p.Server.Name), err))
		}
	}
	if withRoom := 1 + len(peers) - len(lacks); withRoom >= r.request.Config.Replicas {
		return nil
	}
	return adviseOnSpace(errors.Join(lacks...))
}

// clusterPeers returns the other JetStream servers in the cluster and the domain of the connected one.
func clusterPeers(ctx context.Context, conn *nats.Conn) (peers []peer, _ error) {
	responses, err := conn.SubscribeSync(conn.NewInbox())
	if err != nil {
		return nil, err
	}
	if err := conn.PublishRequest("$SYS.REQ.SERVER.PING.STATSZ", responses.Subject, nil); err != nil {
		return nil, err
	}
	var all []peer
	var own peer
	for own.Server.ID == "" || len(all) < own.Statsz.ActiveServers {
		limited, cancel := context.WithTimeout(ctx, peerPatience)
		m, err := responses.NextMsgWithContext(limited)
		cancel()
		if errors.Is(err, context.DeadlineExceeded) && own.Server.ID != "" { // the rest are down
			break
		}
		var p peer
		if err == nil {
			err = json.Unmarshal(m.Data, &p)
		}
		if err != nil {
			return nil, err
		}
		all = append(all, p)
		if p.Server.ID == conn.ConnectedServerId() {
			own = p
		}
	}
	for _, p := range all {
		isNeighbour := p.Server.Cluster == own.Server.Cluster && p.Server.Domain == own.Server.Domain
		if isNeighbour && p.Server.JetStream && p.Server.ID != own.Server.ID {
			peers = append(peers, p)
		}
	}
	return peers, nil
}
