//go:build integration

package jscluster

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// coldDriver opens file stores that never answer a search by time among the messages up to a sequence, like a tiered
// store whose bucket hangs.
type coldDriver struct{ upTo uint64 }

func (coldDriver) Describe() storage.Description {
	d := file.Driver{}.Describe()
	d.Name = "cold"
	return d
}

func (d coldDriver) Open(
	ctx context.Context, settings *option.Settings, h host.Host,
) (storage.Store, storage.Opening, error) {
	store, opening, err := file.Driver{}.Open(ctx, settings, h)
	return coldStore{store, d.upTo}, opening, err
}

type coldStore struct {
	storage.Store
	upTo uint64
}

func (s coldStore) Read(ctx context.Context, q *storage.Query, f *storage.Frame) error {
	if q.TimesOnly && 1 < q.From && q.From <= s.upTo { // a stream info reads the time of the first message
		<-ctx.Done()
		return ctx.Err()
	}
	return s.Store.Read(ctx, q, f)
}

// connectWithProxy returns a client that serves the API under the prefix PROXY.
func connectWithProxy(t *testing.T, s *testcluster.Server) *client {
	c := newClient(t, s.Connect())
	_, err := c.Conn().Subscribe("PROXY.>", func(m *nats.Msg) {
		_ = c.Conn().PublishRequest("$JS.API"+strings.TrimPrefix(m.Subject, "PROXY"), m.Reply, m.Data)
	})
	check(t, err)
	return c
}

func TestMirrorResumesWhileOldMessagesOfItsOriginCannotBeRead(t *testing.T) {
	for name, test := range map[string]struct {
		cold      uint64 // of the 20 copied messages
		missed    string
		unchecked bool
	}{
		"caught up":               {cold: 20},
		"behind":                  {cold: 15, missed: "a b c"},
		"behind at the cold ones": {cold: 20, missed: "a b c", unchecked: true},
	} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				s := testcluster.Start(t, testcluster.Options{}).Reserve()
				s.Settings = testcluster.Settings{Standalone: true, Config: fmt.Sprintf(
					`jetstream { store_dir: %q }, storage { main { driver: cold, dir: %q } }`, t.TempDir(), t.TempDir(),
				)}
				s.Drivers = new(testcluster.Drivers())
				s.Drivers.Storage = append(s.Drivers.Storage, coldDriver{test.cold})
				s.Start()
				app := connectWithProxy(t, s)
				app.must("STREAM.CREATE.S", streamConfig("S", 1, ""), nil)
				app.must("STREAM.CREATE.M", `{"name":"M","mirror":{"name":"S","external":{"api":"PROXY"}}}`, nil)
				var copied string
				for n := range 20 {
					copied += fmt.Sprint(n, " ")
				}
				app.storeWords("S.x", copied)
				app.expectWords("M", copied)
				s.Stop()
				s.Start()
				newClient(t, s.Connect()).storeWords("S.x", test.missed)
				app = connectWithProxy(t, s)
				app.awaitInfo("M", "contact", func(i *api.StreamInfo) bool { return i.Mirror.Active >= 0 })
				app.storeWords("S.x", "z")
				app.expectWords("M", copied+test.missed+" z")
				const warning = "Copying continues without a check"
				if test.unchecked {
					s.Log.Await(warning)
				} else if s.Log.Count(warning) > 0 {
					t.Error("the search by time failed")
				}
			})
		})
	}
}
