//go:build integration

package corpus_test

import (
	"bufio"
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/shortdir"
)

const patience = time.Minute

// Today's plugins understand the recorded brokers, and answer all that was answered when they were recorded.
func TestRecordedBrokers(t *testing.T) {
	for _, version := range versions(t) {
		for contract := range contracts {
			t.Run(version+" "+contract, func(t *testing.T) {
				t.Parallel()
				conversation, err := readConversation(filepath.Join(version, contract+".txt"))
				if err != nil {
					t.Fatal(err)
				}
				playBroker(t, startPlugin(t), conversation)
			})
		}
	}
}

// startPlugin starts a plugin as a broker does, and connects to it. Names and forms are those of version 1, and written out here.
func startPlugin(t *testing.T) *grpc.ClientConn {
	t.Helper()
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	authority := certstest.NewAuthority(t, "authority")
	its, ours := authority.Issue(t, certstest.Localhost()), authority.Issue(t, certstest.Named("CN=broker"))
	command := exec.Command(program)
	command.Stderr = t.Output()
	command.Env = []string{
		"TRELLIS_PLUGIN=6b1f0c5d-process-driver", "PLUGIN_PROTOCOL_VERSIONS=1",
		"PLUGIN_UNIX_SOCKET_DIR=" + shortdir.New(t),
		"TRELLIS_PLUGIN_CERT=" + text(t, its.CertFile), "TRELLIS_PLUGIN_KEY=" + text(t, its.KeyFile), "PLUGIN_CLIENT_CERT=" + text(t, authority.Pair().CertFile),
	}
	stdin, err := command.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	stdout, err := command.StdoutPipe()
	if err == nil {
		err = command.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	line, err := bufio.NewReader(stdout).ReadString('\n')
	t.Cleanup(func() {
		stdin.Close() // which ends it
		if err := command.Wait(); err != nil {
			t.Errorf("the plugin ended: %v", err)
		}
	})
	parts := strings.Split(strings.TrimSpace(line), "|")
	if err != nil || len(parts) < 5 || parts[0] != "1" || parts[1] != "1" || parts[2] != "unix" || parts[4] != "grpc" {
		t.Fatalf("the plugin printed %q, %v", line, err)
	}
	config := authority.Client(ours)
	config.ServerName = "localhost"
	conn, err := grpc.NewClient("unix:"+parts[3], grpc.WithTransportCredentials(credentials.NewTLS(config)), grpc.WithDefaultCallOptions(grpc.ForceCodec(raw{})))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

func text(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// playBroker says the broker's part of a conversation, and compares what the plugin says.
func playBroker(t *testing.T, conn *grpc.ClientConn, conversation []event) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	streams := make(map[string]grpc.ClientStream)
	for _, e := range conversation {
		if !e.broker {
			got := event{call: e.call}
			err := streams[e.call].RecvMsg(&got.message)
			id, message := got.cutInstance()
			_, recorded := e.cutInstance()
			if err != nil || !says(message, recorded) {
				t.Fatalf("the plugin said %s, %v; recorded is %s", got, err, e)
			}
			if id != "" { // every broker repeats the ID, whatever it is
				ctx = metadata.AppendToOutgoingContext(ctx, instanceHeader, id)
			}
			continue
		}
		if !lasting[e.call] || streams[e.call] == nil {
			stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, services+e.call)
			if err != nil {
				t.Fatal(err)
			}
			streams[e.call] = stream
		}
		err := streams[e.call].SendMsg(&e.message)
		if err == nil && !lasting[e.call] {
			err = streams[e.call].CloseSend()
		}
		if err != nil && err != io.EOF { // which RecvMsg explains
			t.Fatal(err)
		}
	}
}
