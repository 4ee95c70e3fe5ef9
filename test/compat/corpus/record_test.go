//go:build integration

package corpus_test

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"github.com/trellismq/trellis/plugins/process"
	"github.com/trellismq/trellis/sdk/plugin"
	"github.com/trellismq/trellis/test/compat/corpus/script"
	"github.com/trellismq/trellis/test/kit/shortdir"
)

var record = flag.String("record", "", "folder of the corpus in which conversations of today's broker and plugins are written down")

// TestMain is also the program of the plugins: of a recorded one, or of today's with the drivers of the script.
func TestMain(m *testing.M) {
	started := os.Getenv("TRELLIS_PLUGIN") != ""
	switch {
	case started && len(os.Args) == 3 && os.Args[1] == "recorded":
		if err := playPlugin(os.Args[2]); err != nil {
			panic(err)
		}
		return
	case started, len(os.Args) > 1 && os.Args[1] == "listen":
		plugin.Serve(plugin.Drivers{Version: "1", Auth: script.Gate{}, Transform: script.Editor{}, Storage: script.Shelf{}})
	}
	os.Exit(m.Run())
}

// TestRecord writes conversations down, in files that are not there yet.
func TestRecord(t *testing.T) {
	if *record == "" {
		t.Skip("nothing is to be recorded (-record FOLDER)")
	}
	for contract := range contracts {
		t.Run(contract, func(t *testing.T) {
			file, err := os.OpenFile(filepath.Join(*record, contract+".txt"), os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o644)
			if err != nil {
				t.Fatal(err)
			}
			r := &recorder{plugin: listening(t)}
			talk(t, contract, load(t, process.NewAddresses(), "unix:"+r.listen(t), `{}`))
			r.mu.Lock()
			defer r.mu.Unlock()
			for _, e := range r.events {
				if _, err := file.WriteString(e.String() + "\n"); err != nil {
					t.Fatal(err)
				}
			}
			if err := file.Close(); err != nil {
				t.Fatal(err)
			}
		})
	}
}

// listening starts a plugin that is reached by address.
func listening(t *testing.T) *grpc.ClientConn {
	t.Helper()
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	socket := "unix:" + filepath.Join(shortdir.New(t), "plugin")
	command := exec.Command(program, "listen", "-address", socket)
	stderr, err := command.StderrPipe()
	if err == nil {
		err = command.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		command.Process.Kill()
		command.Wait()
	})
	if _, err := bufio.NewReader(stderr).ReadString('\n'); err != nil { // it says that it listens
		t.Fatal(err)
	}
	conn, err := grpc.NewClient(socket, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithDefaultCallOptions(grpc.ForceCodec(raw{})))
	if err != nil {
		t.Fatal(err)
	}
	return conn
}

// recorder stands between a broker and a plugin, and writes down what they say.
type recorder struct {
	plugin *grpc.ClientConn

	mu     sync.Mutex // guards events
	events []event
}

// listen makes the recorder a plugin, and returns where it is.
func (r *recorder) listen(t *testing.T) (socket string) {
	t.Helper()
	socket = filepath.Join(shortdir.New(t), "recorder")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	g := grpc.NewServer(grpc.ForceServerCodec(raw{}), grpc.UnknownServiceHandler(r.serve))
	go g.Serve(listener)
	t.Cleanup(g.Stop)
	return socket
}

// note writes a message down before it is handed on, so that the answer stands behind it.
func (r *recorder) note(e event) {
	if e.broker && e.call == open && e.message[0] == closing {
		e.message = []byte{closing, 0} // without the time that there is for it, which is never the same
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.events = append(r.events, e)
}

// closing begins the message that closes a driver.
const closing = 2<<3 | 2

// serve hands a call on.
func (r *recorder) serve(_ any, broker grpc.ServerStream) error {
	method, _ := grpc.MethodFromServerStream(broker)
	call := strings.TrimPrefix(method, services)
	ctx := broker.Context()
	for _, into := range metadata.ValueFromIncomingContext(ctx, instanceHeader) {
		ctx = metadata.AppendToOutgoingContext(ctx, instanceHeader, into)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	its, err := r.plugin.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, method)
	if err != nil {
		return err
	}
	go func() {
		for {
			var message []byte
			if broker.RecvMsg(&message) != nil {
				_ = its.CloseSend()
				return
			}
			r.note(event{true, call, message})
			_ = its.SendMsg(&message) // if it fails, receiving says why
		}
	}()
	for {
		var message []byte
		if err := its.RecvMsg(&message); err != nil {
			if errors.Is(err, io.EOF) {
				return nil
			}
			return err
		}
		r.note(event{false, call, message})
		if err := broker.SendMsg(&message); err != nil {
			return err
		}
	}
}
