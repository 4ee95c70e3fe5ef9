package main

import (
	"log"
	"os"
	"reflect"
	"time"

	"github.com/nats-io/nats-streaming-server/server"
)

func main() {
	o, nats := server.GetDefaultOptions(), server.NewNATSOptions()
	o.StoreType, o.FilestoreDir = "FILE", os.Args[2]
	o.Clustering = server.ClusteringOptions{
		Clustered: true, NodeID: os.Args[1], RaftLogPath: os.Args[3], LogCacheSize: 16, LogSnapshots: 2,
	}
	nats.Host, nats.Port = "127.0.0.1", -1
	s, err := server.RunServerWithOpts(o, nats)
	if err != nil {
		log.Fatal(err)
	}
	defer s.Shutdown()
	field := reflect.ValueOf(s).Elem().FieldByName("raft").Elem().FieldByName("Raft") // the server has no accessor
	raft := reflect.NewAt(field.Type().Elem(), field.UnsafePointer())
	call := func(method string, args ...reflect.Value) error {
		return raft.MethodByName(method).Call(args)[0].Interface().(interface{ Error() error }).Error()
	}
	for call("Barrier", reflect.ValueOf(time.Minute)) != nil { // until it leads and has applied its log
		time.Sleep(10 * time.Millisecond)
	}
	if err := call("Snapshot"); err != nil {
		log.Fatal(err)
	}
}
