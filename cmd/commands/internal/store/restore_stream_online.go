package store

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/datafile"
	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/store/transfer"
)

const (
	// restoreChunkSize is the most bytes of an archive that go into one request.
	restoreChunkSize = 128 << 10
	// restoreTimeout bounds each request but the last, which waits until the stream serves.
	restoreTimeout     = 2 * time.Minute
	lastRequestTimeout = time.Hour
)

// restoreStreamOnline restores a stream through JetStream's API, on a connection of the admin socket.
func restoreStreamOnline(ctx context.Context, cmd *cli.Command, socket string, keys transfer.Keys) error {
	server, err := inspectRunning(ctx, socket)
	if err != nil {
		return fmt.Errorf("asking the running server: %w", err)
	}
	place := datafile.Place{Disks: server.Disks, Running: true}
	r, err := findStream(ctx, cmd, keys, place)
	if err != nil {
		return err
	}
	defer r.close()
	name, err := r.chooseRunningStore(server.Stores)
	if err != nil {
		return err
	}
	isClear := func(s contents) bool { return s.Name == name && !s.Sealed }
	if err := checkStaysSealed(cmd, r.Origin, name, !slices.ContainsFunc(server.Stores, isClear)); err != nil {
		return fmt.Errorf("%s: %w", streamTitle(r.Stream), err)
	}
	conn, err := connectForRestore(ctx, socket, r.Account)
	if err != nil {
		return fmt.Errorf("%s: %w", streamTitle(r.Stream), err)
	}
	defer conn.Close()
	if cmd.String("store") == "" && name != "" {
		r.notes = append(r.notes, fmt.Sprintf("target: store %q", name))
	}
	r.noteMirrors(runningConfigs(ctx, conn))
	lackOfSpace := r.checkSpace(place, name)
	if lackOfSpace == nil && r.request.Config.Replicas > 1 {
		lackOfSpace = r.checkPeers(ctx, socket, name)
	}
	return r.send(ctx, func(archive io.Reader) (api.StreamState, error) {
		subject, err := r.begin(ctx, conn)
		if err != nil {
			return api.StreamState{}, err
		}
		// A chunk without a reply subject makes the server discard an unfinished stream at once.
		defer func() { _ = errors.Join(conn.Publish(subject, nil), conn.Flush()) }()
		if lackOfSpace != nil { // that the stream exists is the better reason
			return api.StreamState{}, lackOfSpace
		}
		return upload(ctx, conn, subject, archive)
	})
}

func (r *streamRestore) chooseRunningStore(stores []contents) (string, error) {
	role, defaultStore := store.Default, ""
	if r.request.Config.Storage == api.MemoryStorage {
		role = store.Memory
	}
	for _, s := range stores {
		if slices.Contains(s.Roles, role.String()) {
			defaultStore = s.Name
		}
	}
	return r.chooseStore(defaultStore, func(name string) bool {
		return slices.ContainsFunc(stores, func(s contents) bool { return s.Name == name })
	})
}

func connectForRestore(ctx context.Context, socket, account string) (*nats.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, restoreTimeout)
	defer cancel()
	conn, err := admin.Socket(socket).ConnectForRestore(ctx, account)
	if err != nil {
		return nil, err
	}
	return nats.Connect("", nats.InProcessServer(openConn{conn}), nats.Name("trellis store restore"),
		nats.CustomInboxPrefix(admin.InboxPrefix), nats.Timeout(restoreTimeout), nats.NoReconnect())
}

// openConn gives nats.go a connection that is already open.
type openConn struct{ conn net.Conn }

func (c openConn) InProcessConn() (net.Conn, error) { return c.conn, nil }

// begin sends STREAM.RESTORE, and returns the subject for the archive.
func (r *streamRestore) begin(ctx context.Context, conn *nats.Conn) (string, error) {
	body, err := json.Marshal(&r.request)
	if err != nil {
		return "", err
	}
	answer, err := request(ctx, conn, api.Subject("", "STREAM.RESTORE."+r.Name), body, restoreTimeout)
	if errors.Is(err, nats.ErrNoResponders) {
		return "", fmt.Errorf("JetStream is not enabled for account %q", r.Account)
	}
	var response api.RestoreResponse
	if err == nil {
		err = api.DecodeResponse(answer, &response)
	}
	if errors.Is(err, api.ErrStreamReplicasNotSupported) && r.request.Config.Replicas > 1 {
		r.useOneReplica()
		return r.begin(ctx, conn)
	}
	return response.DeliverSubject, err
}

// upload sends an archive in chunks. An empty one ends it. The server's responses are empty until it has a result.
func upload(ctx context.Context, conn *nats.Conn, subject string, archive io.Reader) (none api.StreamState, _ error) {
	chunk := make([]byte, min(restoreChunkSize, cmp.Or(max(conn.MaxPayload(), 0), restoreChunkSize)))
	for {
		n, err := archive.Read(chunk)
		timeout := restoreTimeout
		switch {
		case errors.Is(err, io.EOF):
			timeout = lastRequestTimeout
		case err != nil:
			return none, err
		case n == 0:
			continue
		}
		answer, err := request(ctx, conn, subject, chunk[:n], timeout)
		switch {
		case err != nil && n == 0:
			return none, fmt.Errorf("the server has all of it, but has not said whether it was restored: %w", err)
		case err != nil:
			return none, fmt.Errorf("sending it to the server: %w", err)
		case n == 0 || len(answer) > 0:
			return restoredState(answer)
		}
	}
}

func restoredState(answer []byte) (none api.StreamState, _ error) {
	var response api.StreamResponse
	if err := api.DecodeResponse(answer, &response); err != nil {
		return none, err
	}
	if response.StreamInfo == nil {
		return none, api.ErrMalformedResponse
	}
	return response.State, nil
}

func request(ctx context.Context, conn *nats.Conn, subject string, body []byte, timeout time.Duration) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	m, err := conn.RequestWithContext(ctx, subject, body)
	if err != nil {
		return nil, err
	}
	return m.Data, nil
}
