//go:build integration && unix

package streamingdaemon

import (
	"context"
	"encoding/binary"
	"hash/crc32"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/stan.go/pb"

	"github.com/trellismq/trellis/cmd/program"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
	"github.com/trellismq/trellis/server/node"
	"github.com/trellismq/trellis/server/standard"
	"github.com/trellismq/trellis/test/kit/enginetest"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/shortdir"
	"github.com/trellismq/trellis/test/kit/testcluster"
)

// writeOldFile writes a file of nats-streaming-server's store.
func writeOldFile(t *testing.T, path string, records ...[]byte) {
	content := binary.LittleEndian.AppendUint32(nil, 1)
	for _, record := range records {
		content = binary.LittleEndian.AppendUint32(content, uint32(len(record)))
		content = append(binary.LittleEndian.AppendUint32(content, crc32.ChecksumIEEE(record)), record...)
	}
	must(t, os.MkdirAll(filepath.Dir(path), 0o700))
	must(t, os.WriteFile(path, content, 0o600))
}

func TestImportAsksTheServiceManagerToWait(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	message, err := (&pb.MsgProto{Sequence: 1, Subject: "orders", Timestamp: time.Now().UnixNano()}).Marshal()
	must(t, err)
	writeOldFile(t, filepath.Join(dir, "server.dat"), []byte("\x0a\x0ctest-cluster"))
	writeOldFile(t, filepath.Join(dir, "clients.dat"))
	writeOldFile(t, filepath.Join(dir, "orders", "msgs.1.dat"), message)
	socket := filepath.Join(shortdir.New(t), "notify")
	manager, err := net.ListenPacket("unixgram", socket)
	if err != nil {
		t.Skipf("NOT TESTED: %v", err)
	}
	defer manager.Close()
	o := args("-st file -dir", dir)
	o.Program, o.Env = link(t), []string{"NOTIFY_SOCKET=" + socket}
	server.Launch(t, o)
	must(t, manager.SetReadDeadline(time.Now().Add(server.Patience)))
	var states []string
	for buffer := make([]byte, 4096); ; {
		n, _, err := manager.ReadFrom(buffer)
		must(t, err)
		state := string(buffer[:n])
		if strings.HasPrefix(state, "STATUS=Importing ") && strings.Contains(state, "\nEXTEND_TIMEOUT_USEC=") {
			return
		}
		states = append(states, state)
		if strings.HasPrefix(state, "READY=1") {
			t.Fatalf("no notification is about the import: %q", states)
		}
	}
}

func TestLongRecoveryAsksTheServiceManagerToWait(t *testing.T) {
	t.Parallel()
	reported, report := context.WithCancel(t.Context())
	defer report()
	recoverSlowly := func(ctx context.Context, o engine.Options) (*engine.Engine, func(context.Context) error, error) {
		<-reported.Done()
		return enginetest.Opener(ctx, o)
	}
	server.Start(t, server.Options{
		Config: "streaming {}",
		InProcess: func(args []string, stdout, stderr io.Writer, signals <-chan os.Signal) int {
			p := program.Process{Args: args, Stdout: stdout, Stderr: stderr, Signals: signals}
			p.Starting = func(status string) {
				if status == "Starting: engine" {
					report()
				}
			}
			hooks := node.Hooks{Provide: streamhost.EngineOpener(recoverSlowly).Provide}
			ctx := node.WithHooks(context.Background(), hooks)
			return program.Run(ctx, p, standard.With(testcluster.Drivers())...)
		},
	}).WaitFor(ready)
}
