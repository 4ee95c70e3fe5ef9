package stantest

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/stan.go"

	"github.com/trellismq/trellis/test/kit/testcluster"
)

const missingVault = `stan: the NATS Streaming data is in the store "vault", which is not configured`

// inSealedStore returns a stopped server whose channel orders has one message in a sealed store, while its registry is
// in another store. With durable, the channel has the durable d. useVault changes the configuration for the next start.
func inSealedStore(t *testing.T, streaming string, durable bool) (s *testcluster.Server, useVault func(bool)) {
	s = testcluster.Start(t, testcluster.Options{}).Reserve()
	dir := t.TempDir()
	useVault = func(used bool) {
		stores := fmt.Sprintf("main { driver: file, dir: %q }", dir+"/main")
		if used {
			stores += fmt.Sprintf(`, default: vault, vault { driver: file, dir: %q, seal { key: "a long secret" } }`,
				dir+"/vault")
		}
		s.Settings = testcluster.Settings{
			Standalone: true,
			Config:     fmt.Sprintf("store_dir: %q\nstorage { %s }\nstreaming { %s }", dir+"/state", stores, streaming),
		}
	}
	useVault(false)
	s.Start()
	time.Sleep(time.Minute) // of virtual time, in which a cluster is founded
	useVault(true)
	s.Reload()
	sc := connect(t, s.URL(), "me")
	if durable {
		must(t, subscribe(t, sc, "orders", "", stan.DurableName("d")).Close())
	}
	must(t, sc.Publish("orders", []byte("one")))
	must(t, sc.Close())
	s.Stop()
	return s, useVault
}

func TestAChannelReturnsWithItsSealedStore(t *testing.T) {
	runVirtual(t, map[string]func(*testing.T){
		"a server keeps its durables": func(t *testing.T) {
			s, useVault := inSealedStore(t, "", true)
			useVault(false)
			wantError(t, s.TryStart(), "STREAM: Failed to start: "+missingVault)
			useVault(true)
			s.Start()
			subscribe(t, connect(t, s.URL(), "me"), "orders", "", stan.DurableName("d")).expectData("1 one")
		},
		"a server does not create it again": func(t *testing.T) {
			s, useVault := inSealedStore(t, "", false)
			useVault(false)
			s.Start()
			sc := connect(t, s.URL(), "me")
			wantError(t, sc.Publish("orders", nil), missingVault)
			must(t, sc.Publish("other", nil))
		},
		"a cluster does not hide it behind an empty replica": func(t *testing.T) {
			s, useVault := inSealedStore(t, "cluster { node_id: a, peers: [a] }", true)
			for _, used := range []bool{false, true} {
				useVault(used)
				s.Start()
				time.Sleep(time.Minute) // of virtual time, in which the node opens its replicas
				if !used {
					s.Stop()
				}
			}
			subscribe(t, connect(t, s.URL(), "me"), "orders", "", stan.DurableName("d")).expectData("1 one")
		},
	})
}
